<?xml version="1.0" encoding="UTF-8"?>
<!-- The class path of ActiveMQ's client 5.7, which speaks OpenWire 9. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>postroad.interop</groupId>
  <artifactId>old-client</artifactId>
  <version>0.1.0</version>
  <packaging>pom</packaging>

  <dependencies>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-core</artifactId>
      <version>5.7.0</version>
      <exclusions>
        <exclusion>
          <groupId>org.fusesource.mqtt-client</groupId>
          <artifactId>mqtt-client</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
  </dependencies>
</project>
