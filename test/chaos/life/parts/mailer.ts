import { once } from 'node:events';
import { Kafka, logLevel } from 'kafkajs';
import type { Application } from '../application.js';
import type { Part } from '../part.js';
import type { Reading } from '../reading.js';

/** A restored group waits out the sessions of its former members, and a member does not stop during a fetch. The defaults take 30 s and 5 s. */
const TIMES = { sessionTimeout: 10_000, maxWaitTimeInMs: 500 };

const mail = async (app: Application, reading: Reading): Promise<void> => {
  const login = app.site.logins?.application;
  const kafka = new Kafka({
    brokers: app.nodes.map((node) => node.kafkaAddress),
    logLevel: logLevel.NOTHING,
    sasl: login && { mechanism: 'scram-sha-256', username: login.user, password: login.password },
  });
  const consumer = kafka.consumer({ groupId: 'mailer', ...TIMES });
  // With `restart`, kafkajs goes on by itself.
  consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => {
    if (restart) app.journal.say(`kafkajs starts again: ${error.message}`);
    else app.journal.problem(`a member of the Kafka group has ended: ${error.message}`);
  });
  await consumer.subscribe({ topic: 'orders', fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => reading.note(message) });
  if (!app.signal.aborted) await once(app.signal, 'abort');
  await consumer.disconnect();
};

/** A Kafka group of two members that must get each accepted event of an order, in order and at least once. */
export const mailer: Part = {
  follow: (app) => {
    const reading = app.reading('the Kafka group', 'orders', { isGroup: true });
    return Promise.all([mail(app, reading), mail(app, reading)]);
  },
};
