<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>postroad</groupId>
    <artifactId>postroad-jms</artifactId>
    <version>0.8.0</version>
  </parent>
  <artifactId>postroad-jms-javax</artifactId>

  <properties>
    <repo>${project.basedir}/../../..</repo>
    <api>javax</api>
    <infix></infix>
    <infix.directory></infix.directory>
  </properties>

  <dependencies>
    <!-- The library extends internal classes of Qpid JMS, so another version needs its tests. -->
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>1.17.0</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin><artifactId>maven-antrun-plugin</artifactId></plugin>
      <plugin><artifactId>maven-dependency-plugin</artifactId></plugin>
    </plugins>
  </build>
</project>
