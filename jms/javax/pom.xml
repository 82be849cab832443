<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.github.oncemq</groupId>
    <artifactId>oncemq-jms-parent</artifactId>
    <version>0.12.0</version>
  </parent>
  <artifactId>oncemq-jms-javax</artifactId>
  <name>OncemQ for JMS 2</name>
  <properties>
    <qpid.version>1.15.0</qpid.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>${qpid.version}</version>
    </dependency>
  </dependencies>
  <build>
    <sourceDirectory>target/sources</sourceDirectory>
    <plugins>
      <plugin>
        <artifactId>maven-antrun-plugin</artifactId>
        <version>3.2.0</version>
        <executions>
          <execution>
            <phase>generate-sources</phase>
            <goals><goal>run</goal></goals>
            <configuration>
              <target>
                <delete dir="target/sources"/>
                <copy todir="target/sources" encoding="UTF-8">
                  <fileset dir="../src/main/java"/>
                  <filterchain><replacestring from="jakarta.jms" to="javax.jms"/></filterchain>
                </copy>
              </target>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
