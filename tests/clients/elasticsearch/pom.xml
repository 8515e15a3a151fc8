<?xml version="1.0" encoding="UTF-8"?>
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>muster.tests</groupId>
  <artifactId>elasticsearch</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <description>A minimal distribution of Elasticsearch, for the manual's recipe</description>
  <properties>
    <muster.built>${project.basedir}/../../../target/clients/${project.artifactId}</muster.built>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.elasticsearch.distribution.integ-test-zip</groupId>
      <artifactId>elasticsearch</artifactId>
      <version>8.19.21</version>
      <type>zip</type>
    </dependency>
  </dependencies>
  <build>
    <directory>${muster.built}</directory>
  </build>
</project>
