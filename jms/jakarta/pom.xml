<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.github.oncemq</groupId>
    <artifactId>oncemq-jms-parent</artifactId>
    <version>0.7.0</version>
  </parent>
  <artifactId>oncemq-jms</artifactId>
  <build>
    <sourceDirectory>../src/main/java</sourceDirectory>
  </build>
</project>
