<?xml version="1.0" encoding="UTF-8"?>
<!-- An application with IBM's prebuilt starter for Spring Boot 4, and this library in place of IBM's client. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>postroad</groupId>
    <artifactId>postroad-jms</artifactId>
    <version>0.8.0</version>
  </parent>
  <artifactId>starter-test-boot4</artifactId>

  <properties>
    <repo>${project.basedir}/../../..</repo>
    <api>jakarta</api>
    <infix>jakarta.</infix>
    <infix.directory>jakarta/</infix.directory>
    <boot.version>4.2.1</boot.version>
    <main.sources>shop</main.sources>
    <test.sources>starter</test.sources>
    <maven.compiler.release>25</maven.compiler.release>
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
      <version>4.1.0</version>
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
      <artifactId>postroad-jms-jakarta</artifactId>
      <version>${project.version}</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin><artifactId>maven-antrun-plugin</artifactId></plugin>
    </plugins>
  </build>
</project>
