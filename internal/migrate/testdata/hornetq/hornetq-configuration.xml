<configuration xmlns="urn:hornetq">
  <security-settings>
    <security-setting match="jms.queue.#">
      <permission type="send" roles="guest"/>
      <permission type="consume" roles="guest"/>
    </security-setting>
    <security-setting match="jms.topic.#">
      <permission type="consume" roles="guest"/>
    </security-setting>
    <security-setting match="jms.tempqueue.#">
      <permission type="send" roles="guest"/>
    </security-setting>
  </security-settings>
  <address-settings>
    <address-setting match="#">
      <dead-letter-address>jms.queue.DLQ</dead-letter-address>
      <max-size-bytes>10485760</max-size-bytes>
      <address-full-policy>BLOCK</address-full-policy>
    </address-setting>
    <address-setting match="jms.queue.quotes">
      <last-value-queue>true</last-value-queue>
    </address-setting>
  </address-settings>
  <queues>
    <queue name="raw"><address>raw</address></queue>
    <queue name="archive"><address>jms.topic.news</address></queue>
  </queues>
</configuration>
