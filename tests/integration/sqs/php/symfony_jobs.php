<?php
// This program runs Symfony Messenger's worker (`work`), or sends the jobs on its standard input
// (`send`). See jobs.ts for what it reads and prints.

require 'Symfony/Component/Messenger/Bridge/AmazonSqs/autoload.php';
require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Component/HttpClient/autoload.php';
require 'Psr/Container/autoload.php';

use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger as Messenger;
use Symfony\Component\Messenger\Bridge\AmazonSqs\Transport\AmazonSqsTransportFactory;

class Job
{
    public function __construct(public string $name) {}
}

/** A container that has the same service under every name. */
function containerOf(object $service)
{
    return new class($service) implements Psr\Container\ContainerInterface {
        public function __construct(private object $service) {}
        public function get($id) { return $this->service; }
        public function has($id): bool { return true; }
    };
}

$keys = ['access_key' => getenv('AWS_ACCESS_KEY_ID'), 'secret_key' => getenv('AWS_SECRET_ACCESS_KEY')];
$transport = (new AmazonSqsTransportFactory())->createTransport(
    'sqs://'.getenv('SQS_ADDRESS').'/jobs?sslmode=disable&region=us-east-1&'.http_build_query($keys),
    ['visibility_timeout' => 5],
    new Messenger\Transport\Serialization\PhpSerializer(),
);

if ($argv[1] === 'send') {
    while ([$name, $delay] = fscanf(STDIN, '%s %d')) {
        $transport->send(new Messenger\Envelope(new Job($name), [new Messenger\Stamp\DelayStamp($delay * 1000)]));
        echo "sent $name\n";
    }
    exit;
}

$retries = 0;
$handler = function (Job $job) use (&$retries) {
    if (str_starts_with($job->name, 'flaky') && $retries === 0) {
        echo "failed $job->name\n";
        throw new RuntimeException('The first attempt fails');
    }
    printf("done %s %d\n", $job->name, microtime(true) * 1000);
};
$events = new EventDispatcher();
$events->addListener(Messenger\Event\WorkerMessageReceivedEvent::class, function ($event) use (&$retries) {
    $retries = Messenger\Stamp\RedeliveryStamp::getRetryCountFromEnvelope($event->getEnvelope());
});
$events->addSubscriber(new Messenger\EventListener\SendFailedMessageForRetryListener(
    containerOf($transport),
    containerOf(new Messenger\Retry\MultiplierRetryStrategy()),
));
$handlers = new Messenger\Handler\HandlersLocator([Job::class => [$handler]]);
$bus = new Messenger\MessageBus([new Messenger\Middleware\HandleMessageMiddleware($handlers)]);
(new Messenger\Worker(['jobs' => $transport], $bus, $events))->run();
