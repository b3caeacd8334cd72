import type { TransactionTopics } from '../transactions/topics.js';
import { must } from '../violation.js';
import { isShown, type StoredRecord, type TransactionLogsChecker } from './transaction-logs.js';

/** A transaction as its client knows it. */
export interface Attempt {
  readonly name: string;
  /** The values of its records. Each begins with the name and a slash. */
  readonly values: string[];
  /** `asked`: its commit has been sent. `refused`: an answer has said that it is aborted. */
  state: 'open' | 'asked' | 'committed' | 'refused';
  /** Who has seen a record or an offset of it; null if nobody has. */
  seenBy: string | null;
}

/** 75: a transaction's records and offsets all take effect or none, as its client is told. */
export class WholeTransactionsChecker {
  readonly attempts = new Map<string, Attempt>();

  constructor(
    private readonly topics: TransactionTopics,
    private readonly logs: TransactionLogsChecker,
  ) {}

  begin(client: string): Attempt {
    const attempt: Attempt = { name: `${client}#${this.attempts.size}`, values: [], state: 'open', seenBy: null };
    this.attempts.set(attempt.name, attempt);
    return attempt;
  }

  /** Returns a unique value for a record of the transaction, which ends with the text. */
  valueIn({ name, values }: Attempt, text = ''): string {
    values.push(`${name}/${values.length}/${text}`);
    return values.at(-1)!;
  }

  /** Notes that a reader has got a value, or the name that an offset has as its metadata. Others than those of attempts are ignored. */
  saw(reader: string, value: string, invariant: 75 | 76): Attempt | undefined {
    const attempt = this.attempts.get(value.split('/', 1)[0]);
    if (attempt === undefined) return undefined;
    const { state } = attempt;
    must(state === 'asked' || state === 'committed', invariant, () => `${reader} gets ${value}, which is ${state}`);
    attempt.seenBy ??= reader;
    return attempt;
  }

  /** The records of all topics that readers get. */
  get shown(): StoredRecord[] {
    const { topics, logs } = this;
    const groups = topics.names.flatMap((name) => topics.groupsOf(name));
    return groups.flatMap((group) => logs.recordsOf(group).filter(isShown));
  }

  /** No transaction may be open. */
  end(): void {
    const times = new Map<string, number>();
    for (const { value } of this.shown) times.set(value, (times.get(value) ?? 0) + 1);
    for (const { name, values, state, seenBy } of this.attempts.values()) {
      const found = values.map((value) => times.get(value) ?? 0);
      const mustBeShown = state === 'committed' || seenBy !== null;
      const isWhole = found.every((count) => count === 1) && (state === 'committed' || state === 'asked');
      must(
        isWhole || (!mustBeShown && found.every((count) => count === 0)),
        75,
        () => `${name} is ${state} and seen by ${seenBy ?? 'nobody'}; its records are shown [${found.join()}] times`,
      );
    }
  }
}
