<!-- Names the version of Solr that the suite downloads. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.neap</groupId>
  <artifactId>solr</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.solr</groupId>
      <artifactId>solr-test-framework</artifactId>
      <version>9.10.1</version>
    </dependency>
  </dependencies>
</project>
