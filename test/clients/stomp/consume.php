<?php
// Sends five messages to the broker at the URL in the first argument, then prints and acknowledges each of them.
declare(strict_types=1);

$client = new Stomp($argv[1]);
$client->setReadTimeout(120);
$bodies = ['one', 'two', '', "four\n", 'five'];
foreach ($bodies as $body) {
    $client->send('/queue/php', $body);
}
// The broker writes the whole backlog at once, so the extension must split what it gets from one read.
$client->subscribe('/queue/php');
foreach ($bodies as $_) {
    $frame = $client->readFrame() ?: throw new RuntimeException('a message is missing');
    echo "[$frame->body]";
    $client->ack($frame);
}
$client->unsubscribe('/queue/php', ['receipt' => 'done']);
