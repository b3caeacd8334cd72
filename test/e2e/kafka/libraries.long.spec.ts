import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Controller, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ClientKafka, MessagePattern, Payload, Transport, type KafkaOptions } from '@nestjs/microservices';
import { Consumer, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka';
import { Kafka, logLevel } from 'kafkajs';
import { firstValueFrom } from 'rxjs';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';

const VALUES = ['one', 'two', 'three'];
const PRINTED = ['key one', 'key two', 'key three'];
const KAFKA_PORT_OFFSET = 5;

let cluster: RealCluster;
let address: string;

beforeAll(async () => {
  cluster = await startRealCluster({ nodes: 1 });
  address = `127.0.0.1:${cluster.launcher.gateways[0].basePort + KAFKA_PORT_OFFSET}`;
});
afterAll(() => cluster.stop());

test('kafkajs produces, and consumes in a group', async () => {
  const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ idempotent: true });
  await producer.connect();
  await producer.send({ topic: 'kafkajs', messages: VALUES.map((value) => ({ key: 'key', value })) });
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId: 'kafkajs' });
  await consumer.subscribe({ topic: 'kafkajs', fromBeginning: true });
  const read: string[] = [];
  await new Promise<void>((done, failed) => {
    const eachMessage = async ({ message }: { message: { key: Buffer | null; value: Buffer | null } }) => {
      read.push(`${message.key} ${message.value}`);
      if (read.length === VALUES.length) done();
    };
    consumer.run({ eachMessage }).catch(failed);
  });
  await consumer.disconnect();
  expect(read).toEqual(PRINTED);
});

test('@platformatic/kafka produces, and consumes in a group', async () => {
  const options = { clientId: 'test', bootstrapBrokers: [address], autocreateTopics: true };
  const producer = new Producer({ ...options, serializers: stringSerializers });
  await producer.send({ messages: VALUES.map((value) => ({ topic: 'platformatic', key: 'key', value })) });
  await producer.close();
  const consumer = new Consumer({ ...options, groupId: 'platformatic', deserializers: stringDeserializers });
  const stream = await consumer.consume({ topics: ['platformatic'], mode: 'earliest' });
  const read: string[] = [];
  for await (const { key, value } of stream) {
    read.push(`${key} ${value}`);
    if (read.length === VALUES.length) break;
  }
  await consumer.close(true);
  expect(read).toEqual(PRINTED);
});

@Controller()
class Sums {
  @MessagePattern('sum')
  sum(@Payload() numbers: readonly number[]): number {
    return numbers.reduce((sum, number) => sum + number, 0);
  }
}

@Module({ controllers: [Sums] })
class SumsModule {}

test('Nest’s Transport.KAFKA carries a request and its reply', async () => {
  const optionsOf = (groupId: string): KafkaOptions['options'] => ({
    client: { brokers: [address], logLevel: logLevel.NOTHING as never },
    consumer: { groupId },
  });
  const settings: KafkaOptions = { transport: Transport.KAFKA, options: optionsOf('sums')! };
  const service = await NestFactory.createMicroservice(SumsModule, { ...settings, logger: false });
  await service.listen();
  const client = new ClientKafka(optionsOf('askers')!);
  client.subscribeToResponseOf('sum');
  await client.connect();
  expect(await firstValueFrom(client.send('sum', [1, 2, 3]))).toBe('6');
  await client.close();
  await service.close();
});
