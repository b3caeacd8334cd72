import { COMMANDS_MAX, TidelineError } from '#kernel';
import { answerBytesOf, type ApplyResult, type KeyCommand } from '#maps';
import type { Consistency } from '#view-reads';
import { resultBytes } from '#wire';
import { answeredOf } from '../records/commands.js';
import type { RequestMemory } from '../memory/request-memory.js';
import type { CommandsRead, ReadPath } from './read-path.js';
import type { User } from '../../access/user.js';
import { RESULT_VALUES_MAX, ResultSize } from './result-size.js';

/** The share of `--request-memory` that a read of several pages reserves, so that only one runs at a time. */
const RESERVED_SHARE = 0.3;
/** The most attempts of a read during which the view advances. */
const ATTEMPTS_MAX = 10;

export interface CommandReads {
  readonly reads: ReadPath;
  readonly memory: RequestMemory;
  readonly user: User;
  readonly view: string;
  readonly consistency: Consistency;
}

/** Runs as many of the read commands as the view answers in one request. Their keys are in one partition. */
export const readOnePage = async (
  { reads, user, view, consistency }: CommandReads,
  commands: readonly KeyCommand[],
): Promise<Pick<CommandsRead, 'results' | 'position'>> => {
  const { results, position } = await reads.commands(user, view, commands.slice(0, COMMANDS_MAX), consistency);
  return { results: answeredOf(results), position };
};

/** Runs any number of read commands at one position of the view. @throws (rejects) TidelineError `request-too-large` · `overloaded` … */
export const readAtOnePosition = async (
  asked: CommandReads,
  commands: readonly KeyCommand[],
): Promise<readonly ApplyResult[]> => {
  const { memory } = asked;
  const reservation = await memory.reserve(Math.floor(memory.bytesMax * RESERVED_SHARE));
  return memory.during(
    reservation,
    () => readPages(asked, commands),
    (results) => answerBytesOf({ results }),
  );
};

const readPages = async (
  { reads, memory, user, view, consistency }: CommandReads,
  commands: readonly KeyCommand[],
): Promise<readonly ApplyResult[]> => {
  for (let round = 0; round < ATTEMPTS_MAX; round++) {
    const results: ApplyResult[] = [];
    const size = new ResultSize();
    let bytes = 0;
    let position = null;
    while (results.length < commands.length) {
      const rest = commands.slice(results.length, results.length + COMMANDS_MAX);
      const at: Consistency = position === null ? consistency : { kind: 'session', after: position };
      const read = await reads.commands(user, view, rest, at);
      if (position !== null && position !== read.position.offset) break;
      position = read.position.offset;
      for (const result of answeredOf(read.results)) {
        if (result.value !== null) bytes += resultBytes(result.value);
        if (result.value !== null) size.add(result.value);
        results.push(result);
      }
      if (size.values > RESULT_VALUES_MAX)
        throw new TidelineError('request-too-large', `one command reads at most ${RESULT_VALUES_MAX} values`);
      if (bytes > memory.bytesMax) {
        throw new TidelineError(
          'request-too-large',
          `one command reads at most ${memory.bytesMax} bytes (--request-memory)`,
        );
      }
    }
    if (results.length === commands.length) return results;
  }
  throw new TidelineError('overloaded', 'the entries change faster than they can be read together; ask for fewer');
};
