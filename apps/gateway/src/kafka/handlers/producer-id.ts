import { initProducerId } from '#kafka';
import { SYSTEM_USER } from '../../access/user.js';
import { KafkaError, errorNumberOf } from '../errors.js';
import { handler } from './handler.js';

/** A producer's id is an offset in the log of the groups topic, so no id is issued twice. */
export const producerIdHandler = handler({
  api: initProducerId,
  async answer({ transactionalId }, { server, client }) {
    if (transactionalId !== null) return { errorCode: KafkaError.unsupportedVersion };
    const { groups, writes } = server.services.system;
    try {
      client.user.enter();
      await groups.open();
      const producerId = await writes.openSession(SYSTEM_USER, groups.target);
      return { errorCode: KafkaError.none, producerId, producerEpoch: 0 };
    } catch (error) {
      return { errorCode: errorNumberOf(error) };
    }
  },
});
