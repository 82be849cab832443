<server xmlns="urn:jboss:domain:20.0">
  <system-properties>
    <property name="attempts" value="4"/>
  </system-properties>
  <profile>
    <subsystem xmlns="urn:jboss:domain:datasources:7.0"><password>hush</password></subsystem>
    <subsystem xmlns="urn:jboss:domain:messaging-activemq:16.0">
      <server name="default">
        <cluster password="hush"/>
        <security-setting name="#">
          <role name="shop" send="true" consume="false"/>
          <role name="readers" consume="true" create-durable-queue="true"/>
        </security-setting>
        <address-setting name="jms.queue.orders" max-delivery-attempts="${env.SHOP_ATTEMPTS,attempts:9}"
          redelivery-delay="100" redelivery-multiplier="2"/>
        <http-acceptor name="web" http-listener="default"/>
        <queue name="archive" address="jms.topic.news" filter="keep = TRUE"/>
        <divert name="large" address="jms.queue.orders" forwarding-address="jms.topic.news" filter="total > 100"/>
        <jms-queue name="orders" entries="java:/orders"/>
        <jms-topic name="news" entries="java:/news"/>
      </server>
    </subsystem>
  </profile>
</server>
