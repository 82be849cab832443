<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.github.oncemq</groupId>
    <artifactId>oncemq-jms-parent</artifactId>
    <version>0.12.0</version>
  </parent>
  <artifactId>oncemq-junit</artifactId>
  <name>OncemQ for JUnit</name>
  <description>A JUnit extension that starts, kills and restarts OncemQ nodes</description>
  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <version>5.14.5</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>
</project>
