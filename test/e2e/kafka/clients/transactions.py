"""Runs the steps that transactional-clients.long.spec.ts lists."""

import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition

address, topic = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": address, "group.id": topic, "enable.auto.commit": False})


def new_producer(name, timeout_ms=60_000):
    producer = Producer({"bootstrap.servers": address, "transactional.id": name, "transaction.timeout.ms": timeout_ms})
    producer.list_topics(topic)
    producer.init_transactions()
    return producer


def begin(producer, value):
    producer.begin_transaction()
    producer.produce(topic, value)
    producer.flush()


def commit_in_vain(producer, line):
    try:
        producer.commit_transaction()
    except KafkaException:
        print(line)


first = new_producer(topic)
begin(first, "committed")
first.send_offsets_to_transaction([TopicPartition(topic, 0, 7)], consumer.consumer_group_metadata())
first.commit_transaction()
begin(first, "aborted")
first.send_offsets_to_transaction([TopicPartition(topic, 0, 9)], consumer.consumer_group_metadata())
first.abort_transaction()
if consumer.committed([TopicPartition(topic, 0)])[0].offset == 7:
    print("the group goes on after the committed offset")

begin(first, "fenced")
successor = new_producer(topic)
commit_in_vain(first, "the first producer is fenced")

slow = new_producer(f"{topic}-slow", 2_000)
begin(slow, "timed out")
begin(successor, "last")
successor.commit_transaction()
consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
value = None
while value != "last":
    record = consumer.poll()
    if record.error():
        raise SystemExit(str(record.error()))
    value = record.value().decode()
    print(value)
commit_in_vain(slow, "the slow producer is too late")
consumer.close()
