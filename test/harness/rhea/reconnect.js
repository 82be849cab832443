// Keeps a connection with rhea's default reconnecting, and prints "echo N" when it opens for the Nth time.
// The arguments are the nodes, a user and a password.
'use strict';

const rhea = require('rhea');

const [nodes, username, password] = process.argv.slice(2);
const addresses = nodes.split(',').map((address) => {
    const [host, port] = address.split(':');
    return {host, port: Number(port)};
});
let tried = 0;
let opened = 0;
rhea.on('connection_open', () => console.log(`echo ${++opened}`));
rhea.on('disconnected', () => console.log('disconnected'));
rhea.connect({username, password, connection_details: () => addresses[tried++ % addresses.length]});
