<!-- Names the version of OpenTelemetry's agent that the suite downloads. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.neap</groupId>
  <artifactId>neap-test</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>io.opentelemetry.javaagent</groupId><artifactId>opentelemetry-javaagent</artifactId><version>2.22.0</version></dependency>
  </dependencies>
</project>
