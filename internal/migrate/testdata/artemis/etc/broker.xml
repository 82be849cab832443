<?xml version='1.0'?>
<configuration xmlns="urn:activemq" xmlns:xi="http://www.w3.org/2001/XInclude"
               xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="urn:activemq a.xsd">
  <core xmlns="urn:activemq:core">
    <name>shop</name>
    <persistence-enabled>true</persistence-enabled>
    <journal-directory>${data.dir}/journal</journal-directory>
    <journal-file-size>10M</journal-file-size>
    <cluster-password>hush-1</cluster-password>
    <id-cache-size>50000</id-cache-size>
    <acceptors>
      <acceptor name="all">tcp://0.0.0.0:61616?protocols=CORE,AMQP,STOMP;useEpoll=true</acceptor>
      <acceptor name="tls">tcp://0.0.0.0:61617?sslEnabled=true;keyStorePassword=hush-2</acceptor>
    </acceptors>
    <diverts>
      <divert name="copy"><address>orders.eu</address><forwarding-address>audit</forwarding-address></divert>
    </diverts>
    <security-settings>
      <security-setting match="#">
        <permission type="createNonDurableQueue" roles="amq"/>
        <permission type="createAddress" roles="amq"/>
        <permission type="deleteDurableQueue" roles="amq"/>
        <permission type="manage" roles="amq"/>
        <permission type="consume" roles="amq, monitor"/>
        <permission type="send" roles="amq"/>
      </security-setting>
      <security-setting match="orders.#">
        <permission type="createAddress" roles="amq"/>
        <permission type="deleteDurableQueue" roles="amq"/>
        <permission type="manage" roles="amq"/>
        <permission type="consume" roles="amq"/>
        <permission type="send" roles="amq,shop"/>
      </security-setting>
    </security-settings>
    <address-settings>
      <address-setting match="activemq.management#">
        <dead-letter-address>DLQ</dead-letter-address>
      </address-setting>
      <address-setting match="#">
        <dead-letter-address>DLQ</dead-letter-address>
        <expiry-address>ExpiryQueue</expiry-address>
        <redelivery-delay>0</redelivery-delay>
        <address-full-policy>PAGE</address-full-policy>
        <max-size-bytes>10Mb</max-size-bytes>
        <auto-create-queues>true</auto-create-queues>
      </address-setting>
      <address-setting match="orders.#">
        <address-full-policy>BLOCK</address-full-policy>
        <max-delivery-attempts>${attempts:5}</max-delivery-attempts>
        <redelivery-delay>1000</redelivery-delay>
        <redelivery-delay-multiplier>1.5</redelivery-delay-multiplier>
        <redelivery-collision-avoidance-factor>0.15</redelivery-collision-avoidance-factor>
        <default-non-destructive>true</default-non-destructive>
      </address-setting>
      <address-setting match="orders.bulk">
        <max-size-bytes>-1</max-size-bytes>
        <max-delivery-attempts>-1</max-delivery-attempts>
      </address-setting>
      <address-setting match="price*">
        <expiry-delay>60000</expiry-delay>
      </address-setting>
    </address-settings>
    <resource-limit-settings>
      <resource-limit-setting match="web"><max-queues>3</max-queues></resource-limit-setting>
    </resource-limit-settings>
    <xi:include href="${artemis.instance}/etc/addresses.xml"/>
  </core>
</configuration>
