<?xml version="1.0" encoding="UTF-8"?>
<!-- An application with IBM's prebuilt starter for Spring Boot 2, and this library in place of IBM's client. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>postroad</groupId>
    <artifactId>postroad-jms</artifactId>
    <version>0.8.0</version>
  </parent>
  <artifactId>starter-test-boot2</artifactId>

  <properties>
    <repo>${project.basedir}/../../..</repo>
    <api>javax</api>
    <infix></infix>
    <infix.directory></infix.directory>
    <boot.version>2.7.18</boot.version>
    <main.sources>shop</main.sources>
    <test.sources>starter</test.sources>
    <!-- Spring 5 scans the classes, and cannot read those of Java 25. -->
    <maven.compiler.release>17</maven.compiler.release>
    <maven.compiler.testRelease>17</maven.compiler.testRelease>
  </properties>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.springframework.boot</groupId>
        <artifactId>spring-boot-dependencies</artifactId>
        <version>${boot.version}</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <dependencies>
    <dependency>
      <groupId>com.ibm.mq</groupId>
      <artifactId>mq-jms-spring-boot-starter</artifactId>
      <version>2.7.14</version>
      <!-- IBM's client must never be downloaded. -->
      <exclusions>
        <exclusion>
          <groupId>com.ibm.mq</groupId>
          <artifactId>*</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
    <dependency>
      <groupId>postroad</groupId>
      <artifactId>postroad-jms-javax</artifactId>
      <version>${project.version}</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin><artifactId>maven-antrun-plugin</artifactId></plugin>
    </plugins>
  </build>
</project>
