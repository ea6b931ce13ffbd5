<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>postroad.interop</groupId>
    <artifactId>interop</artifactId>
    <version>0.1.0</version>
  </parent>
  <artifactId>javax</artifactId>

  <properties>
    <sources>${results}/javax-sources</sources>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>1.13.0</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-client</artifactId>
      <version>5.15.16</version>
      <scope>test</scope>
      <exclusions>
        <!-- Qpid JMS brings the interfaces of JMS 2, which has those of 1.1. -->
        <exclusion>
          <groupId>org.apache.geronimo.specs</groupId>
          <artifactId>geronimo-jms_1.1_spec</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
  </dependencies>

  <build>
    <testSourceDirectory>${sources}</testSourceDirectory>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-antrun-plugin</artifactId>
        <executions>
          <execution>
            <phase>generate-test-sources</phase>
            <goals>
              <goal>run</goal>
            </goals>
            <configuration>
              <target>
                <delete dir="${sources}" />
                <copy todir="${sources}" encoding="UTF-8">
                  <fileset dir="${project.basedir}/../jakarta/src/test/java" excludes="**/*FrameworksTest.java,**/GuidesTest.java,**/DeviceTest.java" />
                  <filterchain>
                    <tokenfilter>
                      <replacestring from="jakarta.jms" to="javax.jms" />
                    </tokenfilter>
                  </filterchain>
                </copy>
              </target>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
