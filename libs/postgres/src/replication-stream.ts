import { toTidelineError, type ChangeStream, type Scheduler, type TidelineError } from '#kernel';
import { quotedName, quotedText, sqlStateOf, type CopyBoth, type PostgresConnection } from './connection.js';
import { PgoutputDecoder, feedbackOf, lsnText } from './pgoutput.js';
import { ENCODING_ERRORS } from './stream-lookups.js';
import { TopicChanges, type TopicChangesParts } from './topic-changes.js';

/** A server that shuts down asks for an answer as soon as it has the last one. */
const ANSWER_DELAY_MS = 5;
/** Every stream would fail at the same transaction: it has a character that UTF-8 lacks, or the publication had another name then. */
const PERMANENT_ERRORS = [...ENCODING_ERRORS, '42704'];

export interface ReplicationStreamParts extends Omit<TopicChangesParts, 'answerKeepalive'> {
  /** The name of the slot and of the publication. */
  readonly slot: string;
  readonly scheduler: Scheduler;
}

/** The stream of a slot. It gives the server's messages to `TopicChanges` in their order, and closes its connection at any error. */
export class ReplicationStream implements ChangeStream {
  readonly changes: TopicChanges;
  private readonly decoder: PgoutputDecoder;
  private readonly copy: CopyBoth;
  private confirmed: number;
  private isPaused = false;
  /** The messages that wait for an earlier one; null if none has to. The socket is paused meanwhile, so they are few. */
  private held: Buffer[] | null = null;

  constructor(
    private readonly connection: PostgresConnection,
    { slot, scheduler, inspector, lookups, sink }: ReplicationStreamParts,
    { from, confirmed }: { readonly from: number; readonly confirmed: number },
  ) {
    const answerKeepalive = (): unknown => scheduler.after(ANSWER_DELAY_MS, () => this.confirm(0));
    this.confirmed = confirmed;
    this.changes = new TopicChanges({ inspector, lookups, sink, answerKeepalive });
    this.decoder = new PgoutputDecoder(this.changes);
    const settings = `proto_version '1', messages 'true', publication_names ${quotedText(quotedName(slot))}`;
    const start = `START_REPLICATION SLOT ${quotedName(slot)} LOGICAL ${lsnText(from)} (${settings})`;
    this.copy = connection.copyBoth(start, (message) => this.receive(message));
    this.copy.completed.catch((error: TidelineError) => {
      if (PERMANENT_ERRORS.includes(sqlStateOf(error)))
        sink.lose(`PostgreSQL cannot stream one of its transactions (${error.message})`);
    });
  }

  /** False while the stream waits for its reader, or for an inspection. */
  get isFlowing(): boolean {
    return !this.isPaused && this.held === null;
  }

  pause(): void {
    this.isPaused = true;
    this.copy.pause();
  }

  resume(): void {
    this.isPaused = false;
    if (this.held === null) this.copy.resume();
  }

  confirm(position: number): void {
    this.confirmed = Math.max(this.confirmed, position);
    this.copy.send(feedbackOf(this.confirmed));
  }

  private receive(message: Buffer): void {
    if (this.held !== null) return void this.held.push(Buffer.from(message));
    try {
      const taken = this.decoder.decode(message);
      if (taken instanceof Promise)
        this.holdUntil(taken).catch((thrown: unknown) => this.connection.close(toTidelineError(thrown)));
    } catch (thrown) {
      this.connection.close(toTidelineError(thrown));
    }
  }

  private async holdUntil(taken: Promise<void>): Promise<void> {
    const held: Buffer[] = (this.held = []);
    this.copy.pause();
    await taken;
    for (const message of held) await this.decoder.decode(message);
    this.held = null;
    if (!this.isPaused) this.copy.resume();
  }
}
