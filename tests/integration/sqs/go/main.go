// This program uses a standard queue and a FIFO queue with the Go SDK at its defaults.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

const body = "Grüße <&> \"日本\" 🙂\r\n"

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func check(holds bool, what string) {
	if !holds {
		log.Fatalf("wrong %s", what)
	}
}

func receive(client *sqs.Client, url *string) []types.Message {
	return must(client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
		QueueUrl: url, WaitTimeSeconds: 20, MaxNumberOfMessages: 10,
		MessageAttributeNames:       []string{"All"},
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
	})).Messages
}

func useStandardQueue(client *sqs.Client) {
	url := must(client.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: aws.String("mail")})).QueueUrl
	binary := []byte{0, 255}
	must(client.SendMessage(ctx, &sqs.SendMessageInput{
		QueueUrl: url, MessageBody: aws.String(body),
		MessageAttributes: map[string]types.MessageAttributeValue{
			"binary": {DataType: aws.String("Binary"), BinaryValue: binary},
		},
	}))
	first := receive(client, url)[0]
	check(*first.Body == body, "body")
	check(bytes.Equal(first.MessageAttributes["binary"].BinaryValue, binary), "attribute")
	must(client.ChangeMessageVisibility(ctx, &sqs.ChangeMessageVisibilityInput{
		QueueUrl: url, ReceiptHandle: first.ReceiptHandle, VisibilityTimeout: 0,
	}))
	second := receive(client, url)[0]
	check(second.Attributes["ApproximateReceiveCount"] == "2", "receive count")
	must(client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: second.ReceiptHandle}))
	must(client.DeleteQueue(ctx, &sqs.DeleteQueueInput{QueueUrl: url}))
	_, err := client.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: aws.String("mail")})
	var missing *types.QueueDoesNotExist
	check(errors.As(err, &missing), "error")
}

func useFifoQueue(client *sqs.Client) {
	url := must(client.CreateQueue(ctx, &sqs.CreateQueueInput{
		QueueName:  aws.String("mail.fifo"),
		Attributes: map[string]string{"FifoQueue": "true", "ContentBasedDeduplication": "true"},
	})).QueueUrl
	var entries []types.SendMessageBatchRequestEntry
	for index, text := range []string{"a", "b", "a", "c"} {
		entries = append(entries, types.SendMessageBatchRequestEntry{
			Id: aws.String(fmt.Sprint(index)), MessageBody: aws.String(text), MessageGroupId: aws.String("g"),
		})
	}
	must(client.SendMessageBatch(ctx, &sqs.SendMessageBatchInput{QueueUrl: url, Entries: entries}))
	bodies := ""
	for len(bodies) < 3 {
		var handles []types.DeleteMessageBatchRequestEntry
		for _, message := range receive(client, url) {
			bodies += *message.Body
			handles = append(handles, types.DeleteMessageBatchRequestEntry{Id: message.MessageId, ReceiptHandle: message.ReceiptHandle})
		}
		deleted := must(client.DeleteMessageBatch(ctx, &sqs.DeleteMessageBatchInput{QueueUrl: url, Entries: handles}))
		check(len(deleted.Successful) == len(handles), "number of deleted messages")
	}
	check(bodies == "abc", "order")
}

func main() {
	client := sqs.NewFromConfig(must(config.LoadDefaultConfig(ctx)))
	useStandardQueue(client)
	useFifoQueue(client)
}
