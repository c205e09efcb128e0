<!-- Names the version of Selenium that the suite downloads. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.neap</groupId>
  <artifactId>selenium</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.seleniumhq.selenium</groupId>
      <artifactId>selenium-grid</artifactId>
      <version>4.35.0</version>
    </dependency>
  </dependencies>
</project>
