import { GROUP_COORDINATOR, TRANSACTION_COORDINATOR, findCoordinator, type WrittenResponseOf } from '#kafka';
import { mapInTurns, toTidelineError } from '#kernel';
import { SYSTEM_USER } from '../../access/user.js';
import { NO_BROKER } from '../brokers.js';
import { KafkaError, groupErrorNumberOf, transactionErrorNumberOf } from '../errors.js';
import { handler, type KafkaCall } from './handler.js';

type Answer = WrittenResponseOf<typeof findCoordinator>;
type Coordinator = NonNullable<Answer['coordinators']>[number];

/** From this version on one request asks for several groups. */
const SEVERAL_SINCE = 4;

/** One gateway coordinates all groups and transactions. */
export const findCoordinatorHandler = handler({
  api: findCoordinator,
  async answer({ key, keyType, coordinatorKeys }, call): Promise<Answer> {
    const keys = call.version >= SEVERAL_SINCE ? coordinatorKeys : [key];
    const found = await coordinator(call);
    const answerFor = async (each: string): Promise<Coordinator> => ({
      key: each,
      ...((keyType === GROUP_COORDINATOR ? null : await refusalOf(keyType, each, call)) ?? found),
    });
    const coordinators = await mapInTurns(keys, answerFor);
    return call.version >= SEVERAL_SINCE ? { coordinators } : (coordinators[0] as Answer);
  },
});

const NOWHERE = { nodeId: NO_BROKER, host: '', port: NO_BROKER };

/** Clients that ask in this version or a later one, as Java's and franz-go do, give up at an unsupported version. */
const GIVES_UP_SINCE = 3;

/** Returns null if the client may use the transactional id. */
const refusalOf = async (keyType: number, id: string, call: KafkaCall): Promise<Omit<Coordinator, 'key'> | null> => {
  if (keyType !== TRANSACTION_COORDINATOR)
    return { ...NOWHERE, errorCode: KafkaError.invalidRequest, errorMessage: 'Tideline has no share groups' };
  try {
    call.server.transactionalIds.allow(call.client.user, id);
    return null;
  } catch (error) {
    const [errorCode, errorMessage] = [transactionErrorNumberOf(error), toTidelineError(error).message];
    return errorCode === KafkaError.unsupportedVersion
      ? refuseTransactions(errorMessage, call)
      : { ...NOWHERE, errorCode, errorMessage };
  }
};

/** Returns the answer at which this kind of client gives up at once, and shows the message if it can. */
const refuseTransactions = async (
  errorMessage: string,
  { server, client, version, clientId }: KafkaCall,
): Promise<Omit<Coordinator, 'key'>> => {
  server.noteRefusal(clientId, errorMessage);
  if (version >= GIVES_UP_SINCE) return { ...NOWHERE, errorCode: KafkaError.unsupportedVersion, errorMessage };
  // librdkafka retries after every other error until its timeout.
  if (client.software !== '')
    return { ...NOWHERE, errorCode: KafkaError.transactionalIdAuthorizationFailed, errorMessage };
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
