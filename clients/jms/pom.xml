<?xml version="1.0" encoding="UTF-8"?>
<!-- IBM MQ's JMS class names on Qpid JMS. The sources are written for Jakarta Messaging, and each module renames the packages for its API. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>postroad</groupId>
  <artifactId>postroad-jms</artifactId>
  <version>0.8.0</version>
  <packaging>pom</packaging>

  <licenses>
    <license><name>MIT</name></license>
    <license><name>Apache-2.0</name></license>
  </licenses>

  <modules>
    <module>jakarta</module>
    <module>javax</module>
  </modules>

  <properties>
    <!-- The library goes into existing applications, on the Java that they have. -->
    <maven.compiler.release>11</maven.compiler.release>
    <maven.compiler.testRelease>25</maven.compiler.testRelease>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <project.build.outputTimestamp>2026-01-01T00:00:00Z</project.build.outputTimestamp>
    <repo>${project.basedir}/../..</repo>
    <!-- A module sets `api`, and the infix of IBM's packages. These two name the directories in src that it compiles. -->
    <main.sources>main</main.sources>
    <test.sources>test</test.sources>
    <!-- The tests with the tag `cluster` need POSTROAD_TEST_CLUSTER. -->
    <groups>!cluster</groups>
    <failIfNoTests>true</failIfNoTests>
  </properties>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.junit</groupId>
        <artifactId>junit-bom</artifactId>
        <version>6.1.3</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <scope>test</scope>
    </dependency>
    <!-- The JNDI provider that reads `.bindings` files. -->
    <dependency>
      <groupId>com.sun.messaging.mq</groupId>
      <artifactId>fscontext</artifactId>
      <version>4.6-b01</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <directory>${repo}/target/jms/${project.artifactId}</directory>
    <sourceDirectory>${project.build.directory}/sources/main</sourceDirectory>
    <testSourceDirectory>${project.build.directory}/sources/test</testSourceDirectory>
    <resources>
      <resource><directory>${project.build.directory}/sources/resources</directory></resource>
    </resources>
    <pluginManagement>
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
                  <macrodef name="variant">
                    <attribute name="from" />
                    <attribute name="to" />
                    <sequential>
                      <copy todir="${project.build.directory}/sources/@{to}" encoding="UTF-8" includeEmptyDirs="false">
                        <fileset dir="${project.basedir}/../src/@{from}" erroronmissingdir="false" />
                        <filtermapper>
                          <replaceregex pattern="^(com/ibm/.*)jakarta/" replace="\1${infix.directory}" />
                          <replacestring from="postroad/jakarta" to="postroad/${api}" />
                        </filtermapper>
                        <filterchain>
                          <tokenfilter>
                            <replaceregex pattern="(com\.ibm\.(mq\.|msg\.client\.)?)jakarta\." replace="\1${infix}" flags="g" />
                            <replacestring from="jakarta.jms" to="${api}.jms" />
                          </tokenfilter>
                        </filterchain>
                      </copy>
                    </sequential>
                  </macrodef>
                  <delete dir="${project.build.directory}/sources" />
                  <delete dir="${project.build.directory}/dist" />
                  <variant from="${main.sources}/java" to="main" />
                  <variant from="${main.sources}/resources" to="resources" />
                  <variant from="${test.sources}/java" to="test" />
                  <variant from="fixture/java" to="test" />
                  <copy file="${repo}/interop/java/jakarta/src/test/java/postroad/interop/Launcher.java" todir="${project.build.directory}/sources/test/postroad/interop" />
                </target>
              </configuration>
            </execution>
          </executions>
        </plugin>
        <plugin>
          <artifactId>maven-dependency-plugin</artifactId>
          <version>3.11.0</version>
          <executions>
            <execution>
              <phase>package</phase>
              <goals><goal>copy-dependencies</goal></goals>
              <configuration>
                <includeScope>runtime</includeScope>
                <outputDirectory>${project.build.directory}/dist</outputDirectory>
              </configuration>
            </execution>
          </executions>
        </plugin>
        <plugin>
          <artifactId>maven-resources-plugin</artifactId>
          <version>3.5.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-jar-plugin</artifactId>
          <version>3.5.1</version>
          <configuration>
            <outputDirectory>${project.build.directory}/dist</outputDirectory>
            <archive>
              <manifest><addDefaultImplementationEntries>true</addDefaultImplementationEntries></manifest>
            </archive>
          </configuration>
        </plugin>
        <plugin>
          <artifactId>maven-compiler-plugin</artifactId>
          <version>3.16.0</version>
          <configuration>
            <compilerArgs>
              <arg>-Xlint:all,-processing</arg>
              <arg>-Werror</arg>
            </compilerArgs>
          </configuration>
        </plugin>
        <plugin>
          <artifactId>maven-surefire-plugin</artifactId>
          <version>3.7.0</version>
          <configuration>
            <!-- The tests are too short for the optimising compiler to pay. -->
            <argLine>-XX:TieredStopAtLevel=1 -XX:+UseSerialGC</argLine>
            <systemPropertyVariables>
              <junit.jupiter.execution.timeout.default>180s</junit.jupiter.execution.timeout.default>
            </systemPropertyVariables>
          </configuration>
        </plugin>
      </plugins>
    </pluginManagement>
    <plugins>
      <plugin>
        <artifactId>maven-enforcer-plugin</artifactId>
        <version>3.8.0</version>
        <executions>
          <execution>
            <goals><goal>enforce</goal></goals>
            <configuration>
              <rules>
                <requireJavaVersion><version>25</version></requireJavaVersion>
                <requireMavenVersion><version>3.10</version></requireMavenVersion>
              </rules>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <!-- The tests with IBM's Spring Boot starter. -->
    <profile>
      <id>starter</id>
      <modules>
        <module>boot2</module>
        <module>boot4</module>
      </modules>
    </profile>
  </profiles>
</project>
