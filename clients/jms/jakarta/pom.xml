<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>postroad</groupId>
    <artifactId>postroad-jms</artifactId>
    <version>0.8.0</version>
  </parent>
  <artifactId>postroad-jms-jakarta</artifactId>

  <properties>
    <repo>${project.basedir}/../../..</repo>
    <api>jakarta</api>
    <infix>jakarta.</infix>
    <infix.directory>jakarta/</infix.directory>
  </properties>

  <dependencies>
    <!-- The library extends internal classes of Qpid JMS, so another version needs its tests. -->
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>2.11.0</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin><artifactId>maven-antrun-plugin</artifactId></plugin>
      <plugin><artifactId>maven-dependency-plugin</artifactId></plugin>
    </plugins>
  </build>
</project>
