<!-- Names the version of Pulsar that the suite downloads. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.neap</groupId>
  <artifactId>pulsar</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.pulsar</groupId>
      <artifactId>pulsar-broker</artifactId>
      <version>4.0.7</version>
    </dependency>
  </dependencies>
</project>
