// Package xa tests XA through the stock clients of Open MQ, HornetQ, Artemis and ActiveMQ. The tests play the
// transaction manager. Those with a real one and a database are in package database.
package xa
