import type { ProducerDescription } from '#groups';
import { describeTransactions, listTransactions } from '#kafka';
import { mapInTurns, isTidelineError, logTimeNow } from '#kernel';
import type { User } from '../../access/user.js';
import { KafkaError, isAskedAgain, transactionErrorNumberOf } from '../errors.js';
import { handler, type KafkaCall } from './handler.js';
import { oncePerName } from './repeated-names.js';

const STATES: Readonly<Record<ProducerDescription['state'], string>> = {
  empty: 'Empty',
  open: 'Ongoing',
  committing: 'PrepareCommit',
  aborting: 'PrepareAbort',
  committed: 'CompleteCommit',
  aborted: 'CompleteAbort',
};
/** A filter may also name the states of Kafka that no transaction has here. */
const STATE_NAMES: ReadonlySet<string> = new Set([...Object.values(STATES), 'Dead', 'PrepareEpochFence']);

const topicsOf = ({ partitions: places, startedAtMs }: ProducerDescription, user: User) => {
  const topics = new Map<string, number[]>();
  for (const { topic, partition } of startedAtMs === null ? [] : places) {
    if (!topics.has(topic)) topics.set(topic, []);
    topics.get(topic)!.push(partition);
  }
  return [...topics].filter(([name]) => user.mayKnow(name)).map(([name, partitions]) => ({ name, partitions }));
};

const describe = async (transactionalId: string, { server, client: { user } }: KafkaCall) => {
  const { transactions } = server.services;
  try {
    user.know(transactionalId);
    transactions.assertOffered();
    const found = await transactions.producers.describe(transactionalId);
    const shown = { state: STATES[found.state], startTimeMs: found.startedAtMs ?? -1, topics: topicsOf(found, user) };
    return { ...found, ...shown, errorCode: KafkaError.none };
  } catch (error) {
    if (isTidelineError(error, 'forbidden'))
      return { transactionalId, errorCode: KafkaError.transactionalIdAuthorizationFailed };
    const isUnknown = isTidelineError(error, 'unknown-transaction');
    return {
      transactionalId,
      errorCode: isUnknown ? KafkaError.transactionalIdNotFound : transactionErrorNumberOf(error),
    };
  }
};

export const describeTransactionsHandler = handler({
  api: describeTransactions,
  answer: async ({ transactionalIds }, call) => ({
    transactions: await mapInTurns(
      transactionalIds,
      oncePerName((id: string) => describe(id, call)),
    ),
  }),
});

/** Clients ask every broker and join the answers, so only the coordinator lists any. */
export const listTransactionsHandler = handler({
  api: listTransactions,
  async answer({ states, producerIds, durationMs }, { server, client: { user } }) {
    const { transactions, groups, time } = server.services;
    try {
      user.enter();
      const all = transactions.isOffered && groups.leadership.isHere ? await transactions.producers.list() : [];
      const [wantedStates, wantedIds] = [new Set(states), new Set(producerIds)];
      const listed = all
        .filter(({ transactionalId }) => user.mayKnow(transactionalId))
        .filter(({ state }) => states.length === 0 || wantedStates.has(STATES[state]))
        .filter(({ producerId }) => producerIds.length === 0 || wantedIds.has(producerId))
        .filter(({ startedAtMs }) => durationMs < 0 || logTimeNow(time.clock) - (startedAtMs ?? Infinity) > durationMs);
      return {
        errorCode: KafkaError.none,
        unknownStates: states.filter((state) => !STATE_NAMES.has(state)),
        transactions: listed.map((each) => ({ ...each, state: STATES[each.state] })),
      };
    } catch (error) {
      const number = transactionErrorNumberOf(error);
      // Java's client asks again after this number only.
      return { errorCode: isAskedAgain(number) ? KafkaError.coordinatorLoadInProgress : number };
    }
  },
});
