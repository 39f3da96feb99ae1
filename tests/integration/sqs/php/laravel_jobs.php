<?php
// This program runs Laravel's queue worker (`work`), or sends the jobs on its standard input
// (`send`). See jobs.ts for what it reads and prints.

// Laravel 8 uses features that PHP 8.2 deprecates.
error_reporting(E_ALL & ~E_DEPRECATED);
require 'Illuminate/autoload.php';
require __DIR__.'/sqs_client.php';

use Illuminate\Queue as Queue;

class Job
{
    public function fire($job, $name)
    {
        if (str_starts_with($name, 'flaky') && $job->attempts() === 1) {
            echo "failed $name\n";
            throw new RuntimeException('The first attempt fails');
        }
        printf("done %s %d\n", $name, microtime(true) * 1000);
        $job->delete();
    }
}

class Reporter implements Illuminate\Contracts\Debug\ExceptionHandler
{
    public function report(Throwable $error) { fwrite(STDERR, $error->getMessage()."\n"); }
    public function shouldReport(Throwable $error) { return true; }
    public function render($request, Throwable $error) { throw $error; }
    public function renderForConsole($output, Throwable $error) { throw $error; }
}

$queues = new Queue\Capsule\Manager();
$queues->addConnection([
    'driver' => 'sqs',
    'key' => getenv('AWS_ACCESS_KEY_ID'),
    'secret' => getenv('AWS_SECRET_ACCESS_KEY'),
    'region' => 'us-east-1',
    'endpoint' => 'http://'.getenv('SQS_ADDRESS'),
    'prefix' => 'http://'.getenv('SQS_ADDRESS').'/000000000000',
    'queue' => 'jobs',
]);
$queue = $queues->getConnection();
// Laravel does not create queues.
$queue->getSqs()->createQueue(['QueueName' => 'jobs', 'Attributes' => ['VisibilityTimeout' => '5']]);

if ($argv[1] === 'send') {
    while ([$name, $delay] = fscanf(STDIN, '%s %d')) {
        $delay > 0 ? $queue->later($delay, Job::class, $name) : $queue->push(Job::class, $name);
        echo "sent $name\n";
    }
    exit;
}

$worker = new Queue\Worker($queues->getQueueManager(), new Illuminate\Events\Dispatcher(), new Reporter(), fn () => false);
exit($worker->daemon('default', 'jobs', new Queue\WorkerOptions(backoff: 1, sleep: 1, maxTries: 5)));
