<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.github.oncemq</groupId>
    <artifactId>oncemq-jms-parent</artifactId>
    <version>0.12.0</version>
  </parent>
  <artifactId>oncemq-jms</artifactId>
  <name>OncemQ for Jakarta Messaging</name>
  <dependencies>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>${qpid.version}</version>
    </dependency>
  </dependencies>
  <build>
    <sourceDirectory>../src/main/java</sourceDirectory>
  </build>
</project>
