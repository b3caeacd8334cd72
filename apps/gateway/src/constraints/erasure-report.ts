import type { DeletedMany, ErasedKey, ErasedRows } from '#api';
import type { TopicDescription } from '#command-log';
import type { ProjectionDescription } from '#views';
import type { User } from '../access/user.js';

const SHOWN_KEYS_MAX = 10;
const SHOWN_CHARS_MAX = 128;

type Counts = Record<'rows' | 'archived' | 'deadLetters' | 'nulled', number>;

const EARLIER_ROWS =
  'rows that were deleted earlier, expired without an archive, or were given another parent are not found. They keep their history until the retention ends, and their states in projections until you erase their keys';
const FILES =
  'a snapshot that was made by hand, or that another node or a backup has read, keeps the values up to ten minutes longer than the log. A backup keeps them until you delete it';

const retentionMsOf = ({ retention }: TopicDescription): number | null => (retention === 'state' ? 0 : retention.ms);

/** Collects what an erasure has erased and what remains, as its user may know that. */
export class ErasureReport {
  private readonly counts = new Map<string, Counts>();
  private readonly remains = new Set<string>();
  /** True until something is erased. */
  isEmpty = true;

  /** `below` has the topics whose rows are erased. Each is listed even without a row, since an earlier call may have erased them all. */
  constructor(
    private readonly user: User,
    private readonly below: ReadonlySet<string>,
  ) {
    for (const topic of below) this.add(topic, 'rows', 0);
  }

  add(topic: string, kind: keyof Counts, count: number): void {
    const counts = this.counts.get(topic) ?? { rows: 0, archived: 0, deadLetters: 0, nulled: 0 };
    counts[kind] += count;
    this.counts.set(topic, counts);
    this.isEmpty &&= count === 0;
  }

  addRows({ dependents }: DeletedMany): void {
    for (const { topic, onDelete, rows } of dependents) {
      this.isEmpty = false;
      if (topic !== null) this.add(topic, onDelete === 'null' ? 'nulled' : 'rows', rows!);
      if (onDelete === 'null')
        this.remains.add(
          `rows of ${this.named(topic)} stay, as onDelete: 'null' says. Their field is null now, and their history still has the key`,
        );
    }
  }

  /** Notes the topics to which the cluster has copied rows, or their results, and so on. An erasure is a plain deletion there at most. */
  noteCopies(topics: readonly TopicDescription[], views: readonly ProjectionDescription[]): void {
    const sources = new Set(this.below);
    for (const source of sources) {
      const targets = views.flatMap(({ topic, stream, derived }) =>
        (derived?.sources ?? [{ topic }]).some((each) => each.topic === source)
          ? [stream?.to, stream?.lateTo, derived?.publishTo?.topic]
          : [],
      );
      for (const target of [topics.find(({ name }) => name === source)?.expiredTo, ...targets]) {
        if (!target) continue;
        sources.add(target);
        this.remains.add(
          `${this.named(target)} keeps what it has got from ${this.named(source)}: erase those keys there, or limit its retention`,
        );
      }
    }
  }

  noteShared(topic: string, kind: 'archived' | 'deadLetters', keys: readonly Buffer[]): void {
    if (keys.length === 0) return;
    const shown = keys.slice(0, SHOWN_KEYS_MAX).map((key) => JSON.stringify(key.toString().slice(0, SHOWN_CHARS_MAX)));
    const more = keys.length > shown.length ? ` and ${keys.length - shown.length} more` : '';
    const which = this.user.mayRead(topic) ? `the keys ${shown.join(', ')}${more}` : 'some keys';
    this.remains.add(
      `${this.named(topic)} keeps ${kind === 'archived' ? 'archived rows' : 'dead letters'} under ${which}, because each of these keys also has data of another owner. To lose that too, erase the key there`,
    );
  }

  noteForbiddenLetters(topic: string): void {
    this.remains.add(
      `${this.named(topic)} may have dead letters of the rows, and erasing them needs the right admin on it`,
    );
  }

  noteUnsureArchive(topic: string): void {
    this.remains.add(
      `rows of ${this.named(topic)} that were still on their way to its archive are missed, because not all nodes run 0.6.0`,
    );
  }

  answer(place: Pick<ErasedKey, 'topic' | 'partition' | 'offset'>, topics: readonly TopicDescription[]): ErasedKey {
    const concerned = topics.filter(({ name }) => this.counts.has(name));
    const dependents = concerned
      .filter(({ name }) => this.user.mayRead(name))
      .map((topic): ErasedRows => ({
        topic: topic.name,
        ...this.counts.get(topic.name)!,
        retentionMs: retentionMsOf(topic),
      }));
    const withheld = 'the logs of topics that this user may not read keep their erased rows until their retention ends';
    const remains = [
      ...this.remains,
      ...(dependents.length < concerned.length ? [withheld] : []),
      ...(this.below.size > 0 ? [EARLIER_ROWS] : []),
      FILES,
    ];
    const retentionMs = retentionMsOf(topics.find(({ name }) => name === place.topic)!);
    return { ...place, retentionMs, dependents, remains };
  }

  private named(topic: string | null): string {
    return topic !== null && this.user.mayKnow(topic) ? `topic ${topic}` : 'a topic that this user may not see';
  }
}
