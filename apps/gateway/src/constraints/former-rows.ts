import { LEVEL_OF } from '#kernel';
import { isErasureIn } from '#maps';
import { LINEARIZABLE, partitionsOf } from '#view-reads';
import { HashSet, parentKeyIn, referencesBelow, rowReaderOf } from '#views';
import type { ArchivePage, ArchiveRequest, DeclaredTopics, Reference, ViewQuery } from '#views';
import { deadLetterOriginOf } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import { pageOfLetters } from '../groups/erased-letters.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { ReadPath } from '../service/reads/read-path.js';
import type { RecordReader } from '../service/records/record-reader.js';
import type { RecordsEnd } from '../service/records/records-end.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { WALKED_ROWS_MAX } from './deletion-walk.js';
import { targetOfKey } from './deletions.js';
import { DoomedRows, nameOfRow, type RowName } from './doomed-rows.js';

const ARCHIVE_PAGE = { key: null, from: null, to: null, limit: 1000 } as const;

export interface FormerRowsParts {
  readonly declared: DeclaredTopics;
  readonly topics: TopicDirectory;
  readonly reads: Pick<ReadPath, 'get' | 'points'>;
  readonly views: Pick<ViewQuery, 'archive'>;
  readonly records: RecordReader;
  readonly recordsEnd: RecordsEnd;
  readonly level: ClusterLevel;
}

/** A value that a row has had, as an archive or a dead-letter topic keeps it. `topic` is that of the row, and is empty if it is unknown. */
interface FormerRow extends RowName {
  readonly value: Buffer | null;
  /** True for the record that has erased the key's earlier dead letters. */
  readonly isErasure?: boolean;
}

/** The keys under which an archive or a dead-letter topic keeps values of the erased entry's rows. */
export interface FormerKeys {
  readonly own: readonly Buffer[];
  /** These keys also have something of another owner. An erasure takes all of a key, so it must leave them. */
  readonly shared: readonly Buffer[];
  /** False if there are more keys than one search holds. */
  readonly areAll: boolean;
}

/**
 * Finds the expired rows and the dead letters that belong to an entry which is being erased. No index has them, so it reads them all, and
 * follows each one's parents upwards. It must therefore run while the rows between them and the entry still exist.
 */
export class FormerRows {
  private readonly references: readonly Reference[];

  constructor(
    private readonly parts: FormerRowsParts,
    private readonly erased: RowName,
  ) {
    const below = referencesBelow(parts.declared.constrained, erased.topic);
    this.references = below.filter(({ onDelete }) => onDelete === 'delete');
  }

  /** Searches the archive of a topic. @throws (rejects) TidelineError `not-ready` while expired rows cannot be archived · errors of a read */
  inArchive(topic: string): Promise<FormerKeys> {
    return this.among(this.archived(topic));
  }

  /** Searches a topic of consumers' dead letters. @throws (rejects) errors of a read */
  inLetters(topic: string): Promise<FormerKeys> {
    return this.among(this.letters(topic));
  }

  private async among(pages: AsyncIterable<readonly FormerRow[]>): Promise<FormerKeys> {
    const found = new Map<string, Buffer>();
    const ofOthers = new HashSet();
    let areAll = true;
    for await (const page of pages) {
      const owners = await this.ownersOf(page);
      for (const [i, { key, value, isErasure }] of page.entries()) {
        if (isErasure) found.delete(key.toString('latin1'));
        if (value === null) continue;
        if (owners[i] !== 'erased') ofOthers.add(key);
        if (owners[i] === 'other') continue;
        if (found.size < WALKED_ROWS_MAX) found.set(key.toString('latin1'), Buffer.from(key));
        else areAll = false;
      }
    }
    const keys = [...found.values()];
    const isShared = (key: Buffer): boolean => ofOthers.has(key);
    return { own: keys.filter((key) => !isShared(key)), shared: keys.filter(isShared), areAll };
  }

  /** A row is `both` if its former value belongs to the erased entry, while its key now has a row that does not. */
  private async ownersOf(page: readonly FormerRow[]): Promise<('erased' | 'other' | 'both')[]> {
    const { erased, references } = this;
    const rows = new DoomedRows(this.parts, targetOfKey(erased.topic, erased.key));
    const parents = page.map((row) => this.parentsOf(row));
    const mayBeBelow = ({ topic }: RowName): boolean => references.some(({ child }) => child === topic);
    const above = await rows.among(parents.flat().filter(mayBeBelow));
    const isErased = (name: RowName): boolean => nameOfRow(name) === nameOfRow(erased) || above.has(nameOfRow(name));
    const belonging = new Set(page.filter((_, i) => parents[i].some(isErased)));
    const doomed = await rows.among([...belonging]);
    return await Promise.all(
      page.map(async (row) => {
        if (!belonging.has(row)) return 'other';
        return doomed.has(nameOfRow(row)) || (await rows.read(row)) === null ? 'erased' : 'both';
      }),
    );
  }

  private parentsOf({ topic, key, value }: FormerRow): RowName[] {
    const own = this.references.filter(({ child }) => child === topic);
    if (value === null || own.length === 0) return [];
    const row = rowReaderOf(this.parts.declared.byName.get(topic))(key, value.toString());
    return own.flatMap(({ field, parent }) => {
      const named = parentKeyIn(row, field);
      return named === null || named === '' ? [] : { topic: parent, key: Buffer.from(named) };
    });
  }

  /** An expired row waits in memory for a moment, where no query finds it. So the host first archives all that have expired by now. */
  private async *archived(view: string): AsyncGenerator<FormerRow[]> {
    const { topics, reads, level } = this.parts;
    const topic = await topics.view(view);
    if (!level.has(LEVEL_OF.archiveBarriers)) return yield* this.pagesOf({ view });
    for (const partition of partitionsOf(topic)) {
      const at = await reads.points.pointOfAll(topic, partition, LINEARIZABLE, reads.points.deadlineMs(undefined));
      yield* this.pagesOf({ view, partition, at });
    }
  }

  private async *pagesOf(place: Pick<ArchiveRequest, 'view' | 'partition' | 'at'>): AsyncGenerator<FormerRow[]> {
    let cursor: string | null = null;
    do {
      const page: ArchivePage = await this.parts.views.archive({ ...ARCHIVE_PAGE, ...place, cursor });
      yield page.entries.map(({ key, value }) => ({ topic: place.view, key, value }));
      ({ cursor } = page);
    } while (cursor !== null);
  }

  private async *letters(topic: string): AsyncGenerator<FormerRow[]> {
    const { topics, recordsEnd } = this.parts;
    for (const partition of partitionsOf(await topics.topic(topic))) {
      const end = await recordsEnd.of(SYSTEM_USER, { topic, partition });
      for (let from = 1; from < end;) {
        const { records, nextOffset } = await pageOfLetters(this.parts, { topic, partition }, { from, end });
        yield records.flatMap((record) => {
          const { key, value, headers } = record;
          const origin = deadLetterOriginOf(headers)?.topic ?? '';
          return key === null ? [] : { topic: origin, key, value, isErasure: isErasureIn(topic, record) };
        });
        from = nextOffset > from ? nextOffset : end;
      }
    }
  }
}
