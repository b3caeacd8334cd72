import { GROUP_COORDINATOR, findCoordinator, type WrittenResponseOf } from '#kafka';
import { toTidelineError } from '#kernel';
import { SYSTEM_USER } from '../../access/user.js';
import { NO_BROKER } from '../brokers.js';
import { KafkaError, NO_TRANSACTIONS, groupErrorNumberOf } from '../errors.js';
import { handler, type KafkaCall } from './handler.js';

type Answer = WrittenResponseOf<typeof findCoordinator>;
type Coordinator = NonNullable<Answer['coordinators']>[number];

/** From this version on one request asks for several groups. */
const SEVERAL_SINCE = 4;

/** One gateway coordinates all groups. */
export const findCoordinatorHandler = handler({
  api: findCoordinator,
  async answer({ key, keyType, coordinatorKeys }, call): Promise<Answer> {
    const found = keyType === GROUP_COORDINATOR ? await coordinator(call) : await refuseTransactions(call);
    if (call.version >= SEVERAL_SINCE)
      return { coordinators: coordinatorKeys.map((each) => ({ key: each, ...found })) };
    return { key, ...found } as Answer;
  },
});

const NOWHERE = { nodeId: NO_BROKER, host: '', port: NO_BROKER };

/** Clients that ask in this version or a later one, as Java's and franz-go do, give up at an unsupported version. */
const GIVES_UP_SINCE = 3;

/** Returns the answer at which this kind of client gives up at once, and shows the message if it can. */
const refuseTransactions = async ({
  server,
  client,
  version,
  clientId,
}: KafkaCall): Promise<Omit<Coordinator, 'key'>> => {
  server.noteRefusal(clientId, NO_TRANSACTIONS);
  if (version >= GIVES_UP_SINCE)
    return { ...NOWHERE, errorCode: KafkaError.unsupportedVersion, errorMessage: NO_TRANSACTIONS };
  // librdkafka retries after every other error until its timeout.
  if (client.software !== '')
    return { ...NOWHERE, errorCode: KafkaError.transactionalIdAuthorizationFailed, errorMessage: NO_TRANSACTIONS };
  // kafkajs hides every error of this request, so it is sent on to InitProducerId, which refuses it.
  const { nodeId, host, port } = server.brokersOf(await server.services.topics.describe(SYSTEM_USER)).own;
  return { nodeId, host, port, errorCode: KafkaError.none, errorMessage: null };
};

const coordinator = async ({ server, client }: KafkaCall): Promise<Omit<Coordinator, 'key'>> => {
  const { system, topics, groups } = server.services;
  try {
    client.user.enter();
    await system.groups.open();
    const leader = server.brokersOf(await topics.describe(SYSTEM_USER)).withId(groups.leadership.brokerId);
    if (leader === undefined)
      return { ...NOWHERE, errorCode: KafkaError.coordinatorNotAvailable, errorMessage: 'no node leads the groups' };
    const { nodeId, host, port } = leader;
    return { nodeId, host, port, errorCode: KafkaError.none, errorMessage: null };
  } catch (error) {
    return { ...NOWHERE, errorCode: groupErrorNumberOf(error), errorMessage: toTidelineError(error).message };
  }
};
