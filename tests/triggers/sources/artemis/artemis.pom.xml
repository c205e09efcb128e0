<!-- Names the version of Artemis that the suite downloads. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.neap</groupId>
  <artifactId>artemis</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>apache-artemis</artifactId>
      <version>2.40.0</version>
      <type>tar.gz</type>
      <classifier>bin</classifier>
    </dependency>
  </dependencies>
</project>
