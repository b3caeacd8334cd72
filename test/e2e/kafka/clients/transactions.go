// Runs the steps that transactional-clients.long.spec.ts lists.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	ctx            = context.Background()
	address, topic = os.Args[1], os.Args[2]
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func options(more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

func send(client *kgo.Client, value string) {
	check(client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
}

func begin(client *kgo.Client, value string) {
	check(client.BeginTransaction())
	send(client, value)
}

func commitInVain(client *kgo.Client, line string) {
	if client.EndTransaction(ctx, kgo.TryCommit) != nil {
		fmt.Println(line)
	}
}

// This library commits only the offsets of records that it has read, so the transactions read a second topic.
func commitAndAbort() {
	input := topic + "-input"
	plain := must(kgo.NewClient(options(kgo.AllowAutoTopicCreation())...))
	records := []*kgo.Record{{Topic: input}, {Topic: input}}
	check(plain.ProduceSync(ctx, records...).FirstErr())
	member := options(kgo.TransactionalID(topic), kgo.ConsumerGroup(topic), kgo.ConsumeTopics(input), kgo.FetchMaxWait(100*time.Millisecond))
	session := must(kgo.NewGroupTransactSession(member...))
	for _, value := range []string{"committed", "aborted"} {
		check(session.PollRecords(ctx, 1).Err())
		begin(session.Client(), value)
		must(session.End(ctx, value == "committed"))
	}
	session.Close()
	next := must(kgo.NewClient(options(kgo.ConsumerGroup(topic), kgo.ConsumeTopics(input))...))
	if next.PollRecords(ctx, 1).Records()[0].Offset == records[1].Offset {
		fmt.Println("the group goes on after the committed offset")
	}
}

func main() {
	commitAndAbort()

	first := must(kgo.NewClient(options(kgo.TransactionalID(topic))...))
	begin(first, "fenced")
	successor := must(kgo.NewClient(options(kgo.TransactionalID(topic))...))
	check(successor.BeginTransaction())
	commitInVain(first, "the first producer is fenced")

	slow := must(kgo.NewClient(options(kgo.TransactionalID(topic+"-slow"), kgo.TransactionTimeout(2*time.Second))...))
	begin(slow, "timed out")
	send(successor, "last")
	check(successor.EndTransaction(ctx, kgo.TryCommit))
	consumer := must(kgo.NewClient(options(kgo.ConsumeTopics(topic))...))
	for value := ""; value != "last"; {
		fetches := consumer.PollFetches(ctx)
		check(fetches.Err())
		for _, record := range fetches.Records() {
			value = string(record.Value)
			fmt.Println(value)
		}
	}
	commitInVain(slow, "the slow producer is too late")
}
