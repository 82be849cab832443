// Package stock tests what only one of the stock JMS clients has: the core API of Artemis and HornetQ, Open MQ's
// failover, and the layout of OpenWire's frames. Package features has the cases that all of them share.
package stock
