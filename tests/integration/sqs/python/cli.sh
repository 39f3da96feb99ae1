# This script takes a message through a queue with the AWS CLI, whose path is its argument.
set -eux
aws="$1 --endpoint-url $AWS_ENDPOINT_URL_SQS --output text sqs"
url=$($aws create-queue --queue-name mail --tags team=shop)
test "$($aws list-queues --page-size 1 --query QueueUrls)" = "$url"
$aws send-message --queue-url "$url" --message-body hello
set -- $($aws receive-message --queue-url "$url" --wait-time-seconds 20 \
  --query 'Messages[0].[Body,ReceiptHandle]')
test "$1" = hello
$aws delete-message --queue-url "$url" --receipt-handle="$2"
$aws delete-queue --queue-url "$url"
$aws get-queue-url --queue-name mail 2>&1 | grep NonExistentQueue
