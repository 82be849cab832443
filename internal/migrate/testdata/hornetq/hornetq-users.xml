<configuration xmlns="urn:hornetq">
  <defaultuser name="guest" password="hush-5"><role name="guest"/></defaultuser>
</configuration>
