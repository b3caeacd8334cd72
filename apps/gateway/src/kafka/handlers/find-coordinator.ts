import { GROUP_COORDINATOR, findCoordinator, type WrittenResponseOf } from '#kafka';
import { toTidelineError } from '#kernel';
import { SYSTEM_USER } from '../../access/user.js';
import { NO_BROKER } from '../brokers.js';
import { KafkaError, groupErrorNumberOf } from '../errors.js';
import { handler, type KafkaCall } from './handler.js';

type Answer = WrittenResponseOf<typeof findCoordinator>;
type Coordinator = NonNullable<Answer['coordinators']>[number];

/** From this version on one request asks for several groups. */
const SEVERAL_SINCE = 4;

/** The node that leads the topic of groups coordinates all of them. */
export const findCoordinatorHandler = handler({
  api: findCoordinator,
  async answer({ key, keyType, coordinatorKeys }, call): Promise<Answer> {
    const found = keyType === GROUP_COORDINATOR ? await coordinator(call) : NO_TRANSACTIONS;
    if (call.version >= SEVERAL_SINCE)
      return { coordinators: coordinatorKeys.map((each) => ({ key: each, ...found })) };
    return { key, ...found } as Answer;
  },
});

const NOWHERE = { nodeId: NO_BROKER, host: '', port: NO_BROKER };
/** The answer to transactional producers. Its error number makes them fail at once. */
const NO_TRANSACTIONS = {
  ...NOWHERE,
  errorCode: KafkaError.unsupportedVersion,
  errorMessage: 'there are no transactions of Kafka here',
};

const coordinator = async ({ server, client }: KafkaCall): Promise<Omit<Coordinator, 'key'>> => {
  const { system, topics } = server.services;
  try {
    client.user.enter();
    await system.groups.open();
    const { node } = system.groups.leader;
    const leader = server.brokersOf(await topics.describe(SYSTEM_USER)).all.find(({ nodeId }) => nodeId === node);
    if (leader === undefined)
      return { ...NOWHERE, errorCode: KafkaError.coordinatorNotAvailable, errorMessage: 'no node leads the groups' };
    const { nodeId, host, port } = leader;
    return { nodeId, host, port, errorCode: KafkaError.none, errorMessage: null };
  } catch (error) {
    return { ...NOWHERE, errorCode: groupErrorNumberOf(error), errorMessage: toTidelineError(error).message };
  }
};
