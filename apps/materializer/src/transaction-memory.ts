import type { LocalNode, PlacedTransaction, TransactionLog } from '#command-log';
import type { Clock } from '#kernel';
import type { FullHost } from '#wire';
import type { Account, Tally } from './memory/accounts.js';

/** A host without logs exceeds its limit by what open transactions write in this time. */
const LIST_EVERY_MS = 500;

export interface TransactionSources {
  readonly localNode?: Pick<LocalNode, 'transactions'> | undefined;
  readonly transactions?: TransactionLog | undefined;
  readonly clock: Clock;
}

/** The account of transactions. Open records count before they reach the views, since their commit cannot be refused. */
export class TransactionMemory implements Account {
  readonly view = '';
  readonly accounts = [this];
  /** The share in the budget's last sum. */
  countedBytes = 0;
  private listed: readonly PlacedTransaction[] = [];
  private listedAtMs = -Infinity;

  constructor(
    private readonly sources: TransactionSources,
    private readonly host: { hostedTopics(): FullHost['topics'] },
  ) {}

  count(tally: Tally): void {
    tally.add('workingState', (this.countedBytes = this.bytes));
  }

  private get bytes(): number {
    const local = this.sources.localNode?.transactions;
    if (local === undefined && this.listed.length === 0) return 0;
    let hosted: ReadonlySet<string> | undefined;
    const isHosted = (place: string): boolean =>
      (hosted ??= new Set(
        this.host
          .hostedTopics()
          .flatMap(({ topic, partitions }) => [topic, ...partitions.map((each) => `${topic}/${each}`)]),
      )).has(place);
    if (local !== undefined) return local.bytes(isHosted);
    this.refresh();
    return this.listed.reduce((sum, open) => sum + (isHosted(`${open.topic}/${open.partition}`) ? open.bytes : 0), 0);
  }

  /** A host without logs asks the log nodes, but only while gateways write or transactions are open. */
  refresh(): void {
    const { localNode, transactions, clock } = this.sources;
    if (localNode?.transactions !== undefined || transactions === undefined) return;
    if (clock.monotonicMs() - this.listedAtMs < LIST_EVERY_MS) return;
    this.listedAtMs = clock.monotonicMs();
    transactions.openTransactions().then(
      (listed) => (this.listed = listed),
      () => undefined,
    );
  }
}
