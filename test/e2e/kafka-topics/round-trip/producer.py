"""The producer `librdkafka` of traffic.ts, which places keys by CRC32: python producer.py BROKERS KEYS"""
import sys

from confluent_kafka import KafkaException, Producer


def check(error, _record):
    if error:
        raise KafkaException(error)


producer = Producer({
    "bootstrap.servers": sys.argv[1],
    "enable.idempotence": True,
    "topic.metadata.refresh.interval.ms": 1000,
    "metadata.max.age.ms": 900000,
    "reconnect.backoff.max.ms": 1000,
})
for line in sys.stdin:
    name, n, timestamp = line.split()
    for topic in ("clicks", "latest"):
        for key in range(int(sys.argv[2])):
            producer.produce(topic, n, f"{name}-{key}", timestamp=int(timestamp), on_delivery=check)
    producer.flush()
    print("acknowledged", name, flush=True)
