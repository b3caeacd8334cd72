import { initProducerId } from '#kafka';
import { SYSTEM_USER } from '../../access/user.js';
import { KafkaError, errorNumberOf } from '../errors.js';
import { handler, type KafkaCall } from './handler.js';
import { refusalOf } from './transactions.js';

/** From this version on, the answer has an error number for a fenced producer. */
const FENCED_SINCE = 4;

export const producerIdHandler = handler({
  api: initProducerId,
  async answer({ transactionalId, transactionTimeoutMs: timeoutMs, producerId, producerEpoch }, call) {
    if (transactionalId === null) return idempotentProducer(call);
    const { server, client } = call;
    const current = producerId < 0 ? null : { producerId, epoch: producerEpoch };
    try {
      server.transactionalIds.allow(client.user, transactionalId);
      const given = await server.services.transactions.producers.initProducer({ transactionalId, timeoutMs, current });
      return { errorCode: KafkaError.none, producerId: given.producerId, producerEpoch: given.epoch };
    } catch (error) {
      return { errorCode: refusalOf(error, call, FENCED_SINCE) };
    }
  },
});

/** A producer's id is an offset in the log of the groups topic, so no id is issued twice. */
const idempotentProducer = async ({ server, client }: KafkaCall) => {
  const { groups, writes } = server.services.system;
  try {
    client.user.enter();
    await groups.open();
    const producerId = await writes.openSession(SYSTEM_USER, groups.target);
    return { errorCode: KafkaError.none, producerId, producerEpoch: 0 };
  } catch (error) {
    return { errorCode: errorNumberOf(error) };
  }
};
