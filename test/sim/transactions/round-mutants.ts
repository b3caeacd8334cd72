import type { Replacement } from '../mutants.js';

const ROUNDS = 'apps/gateway/src/transactions';

/** The defects of Tideline's own transactions. See ../mutants.ts. */
export const ROUND_MUTANTS = {
  'no-second-read': [
    { file: `${ROUNDS}/round.js`, find: 'unwritten.length === 0 && appends.size > 0', replace: 'false' },
  ],
  /** Reads pass a round that is not marked yet, as they pass an open Kafka transaction. */
  'barrier-ignores-round': [
    { file: 'libs/wire/src/transaction-table.js', find: 'if (next.isRound)', replace: 'if (false)' },
  ],
  /** A round takes a request whose conditions an earlier one of the round writes. */
  'rounds-overlap': [{ file: `${ROUNDS}/round-queue.js`, find: 'written.has(name)', replace: 'false' }],
  'successor-forgets-round': [{ file: `${ROUNDS}/rounds.js`, find: 'await this.decisions.resume()', replace: '[]' }],
  'round-forgets-answers': [{ file: `${ROUNDS}/round.js`, find: 'answers[i] ??', replace: 'null ??' }],
  /** A gateway chooses between a batch and a round by itself, so a repeat may take the other way. */
  'gateway-chooses-round': [
    {
      file: `${ROUNDS}/transactor.js`,
      find: 'if (request.joinsRound)',
      replace: 'if ((request.isOdd = !request.isOdd))',
    },
  ],
  /** Commands are tried only before the round's records are appended, so a plain write can come between. */
  'commands-tried-once': [
    { file: `${ROUNDS}/round.js`, find: 'tried?.has(parts[i])', replace: '!own && tried?.has(parts[i])' },
  ],
  /** A late copy of a request commits after its client was told that a command has failed. */
  'commands-refusal-forgotten': [
    { file: `${ROUNDS}/round-decisions.js`, find: "'command' in details", replace: 'false' },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

export const ROUND_SCENARIO_OF: Readonly<Record<string, string>> = Object.fromEntries(
  Object.keys(ROUND_MUTANTS).map((name) => [
    name,
    name.startsWith('commands-') ? 'transaction-commands' : 'transaction-steps',
  ]),
);
