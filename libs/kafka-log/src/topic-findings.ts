import type { ExternalFinding } from '#command-log';
import type { Warning } from './schemas/documents.js';

export const UNTIMED: Warning = {
  kind: 'records have no timestamp',
  detail: 'with --kafka-topics, views see them as of 1970',
};

interface Tally {
  count: number;
  last: string;
  /** The highest counted offset of each partition. Several readers convert the same record, and it counts once. */
  readonly countedTo: number[];
}

export interface FindingsListener {
  findingsChanged(): void;
  /** Writes a line to the log. */
  report(message: string): void;
}

/** Collects the facts about a topic's producers that its records reveal. */
export class TopicFindings {
  private readonly found = new Set<ExternalFinding>();
  private readonly tallies = new Map<string, Tally>();

  constructor(
    private readonly topic: string,
    private readonly listener: FindingsListener,
  ) {}

  get all(): readonly ExternalFinding[] {
    return [...this.found];
  }

  has(finding: ExternalFinding): boolean {
    return this.found.has(finding);
  }

  add(finding: ExternalFinding): void {
    if (this.found.has(finding)) return;
    this.found.add(finding);
    this.listener.findingsChanged();
  }

  /** Counts a record, and logs the first of its kind. */
  warn(
    { kind, detail }: Warning,
    { partition, offset }: { readonly partition: number; readonly offset: number },
  ): void {
    const tally = this.tallies.get(kind) ?? { count: 0, last: '', countedTo: [] };
    this.tallies.set(kind, tally);
    if (offset <= (tally.countedTo[partition] ?? 0)) return;
    tally.countedTo[partition] = offset;
    tally.last = `${partition}:${offset} (${detail})`;
    if (++tally.count === 1) this.listener.report(this.textOf(kind, tally));
  }

  get hasUntimed(): boolean {
    return this.tallies.has(UNTIMED.kind);
  }

  get warnings(): readonly string[] {
    return [...this.tallies].map(([kind, tally]) => this.textOf(kind, tally));
  }

  private textOf(kind: string, { count, last }: Tally): string {
    return `topic ${this.topic}: ${kind}: ${count} since the start, the last at ${last}`;
  }
}
