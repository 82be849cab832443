<project xmlns="http://maven.apache.org/POM/4.0.0" child.project.url.inherit.append.path="false">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.github.oncemq</groupId>
  <artifactId>oncemq-jms-parent</artifactId>
  <version>0.12.0</version>
  <packaging>pom</packaging>
  <name>OncemQ for Java</name>
  <description>Qpid JMS with a commit that tells the truth, for OncemQ</description>
  <url>https://github.com/oncemq/oncemq</url>
  <developers>
    <developer>
      <name>The OncemQ authors</name>
      <url>https://github.com/oncemq/oncemq</url>
    </developer>
  </developers>
  <scm child.scm.connection.inherit.append.path="false" child.scm.url.inherit.append.path="false">
    <connection>scm:git:https://github.com/oncemq/oncemq.git</connection>
    <url>https://github.com/oncemq/oncemq</url>
  </scm>
  <licenses>
    <license>
      <name>Apache-2.0</name>
      <url>https://www.apache.org/licenses/LICENSE-2.0</url>
    </license>
  </licenses>
  <modules>
    <module>jakarta</module>
    <module>javax</module>
    <module>junit</module>
  </modules>
  <properties>
    <maven.compiler.release>11</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <qpid.version>2.10.0</qpid.version>
  </properties>
  <build>
    <finalName>${project.artifactId}</finalName>
    <plugins>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.16.0</version>
      </plugin>
    </plugins>
  </build>
  <profiles>
    <!-- Spring needs Java 17. -->
    <profile>
      <id>spring</id>
      <activation>
        <jdk>[17,)</jdk>
      </activation>
      <modules>
        <module>spring</module>
      </modules>
    </profile>
    <!-- "make dist" uses this. Older versions of the jar plugin ignore project.build.outputTimestamp. -->
    <profile>
      <id>release</id>
      <build>
        <plugins>
          <plugin>
            <artifactId>maven-jar-plugin</artifactId>
            <version>3.5.1</version>
          </plugin>
          <plugin>
            <artifactId>maven-source-plugin</artifactId>
            <version>3.3.1</version> <!-- later ones need Maven 3.9, which Debian 12 lacks -->
            <executions>
              <execution>
                <goals><goal>jar-no-fork</goal></goals>
              </execution>
            </executions>
          </plugin>
        </plugins>
      </build>
    </profile>
    <!-- Maven Central requires these jars. -->
    <profile>
      <id>javadoc</id>
      <build>
        <plugins>
          <plugin>
            <artifactId>maven-javadoc-plugin</artifactId>
            <version>3.12.0</version>
            <configuration>
              <doclint>all,-missing</doclint>
            </configuration>
            <executions>
              <execution>
                <goals><goal>jar</goal></goals>
              </execution>
            </executions>
          </plugin>
        </plugins>
      </build>
    </profile>
  </profiles>
</project>
