<?xml version="1.0" encoding="UTF-8"?>
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>muster.tests</groupId>
  <artifactId>spring-actuator</artifactId>
  <version>0</version>
  <description>An application with Spring Boot's actuator, for the manual's recipe</description>
  <properties>
    <maven.compiler.release>25</maven.compiler.release>
    <muster.built>${project.basedir}/../../../target/clients/${project.artifactId}</muster.built>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>
  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.springframework.boot</groupId>
        <artifactId>spring-boot-dependencies</artifactId>
        <version>4.0.0</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>
  <dependencies>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-webmvc</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-actuator</artifactId>
    </dependency>
  </dependencies>
  <build>
    <!-- everything built lives in the one target folder: tests/run says where -->
    <directory>${muster.built}</directory>
  </build>
</project>
