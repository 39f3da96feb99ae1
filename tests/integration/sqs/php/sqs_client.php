<?php
// Laravel's SQS driver calls the AWS SDK for PHP, which Debian does not package. This class passes
// the driver's requests unchanged to AsyncAws, another client of SQS.

namespace Aws\Sqs;

require 'AsyncAws/Sqs/autoload.php';

class SqsClient
{
    private \AsyncAws\Sqs\SqsClient $client;

    public function __construct(array $config)
    {
        $this->client = new \AsyncAws\Sqs\SqsClient([
            'endpoint' => $config['endpoint'],
            'region' => $config['region'],
            'accessKeyId' => $config['credentials']['key'],
            'accessKeySecret' => $config['credentials']['secret'],
        ]);
    }

    public function sendMessage(array $request)
    {
        return collect(['MessageId' => $this->client->sendMessage($request)->getMessageId()]);
    }

    public function receiveMessage(array $request)
    {
        return ['Messages' => array_map(fn ($message) => [
            'MessageId' => $message->getMessageId(),
            'ReceiptHandle' => $message->getReceiptHandle(),
            'Body' => $message->getBody(),
            'Attributes' => $message->getAttributes(),
        ], $this->client->receiveMessage($request)->getMessages())];
    }

    public function __call(string $action, array $arguments)
    {
        $this->client->$action(...$arguments)->resolve();
    }
}
