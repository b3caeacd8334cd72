import { isTidelineError } from '#kernel';
import type { Entry } from '#maps';
import { QUERY_LIMITS, findRequestOf, formOfValues, namingWhere, type FieldValue, type FindRequest } from '#views';
import type { ScanRead } from '../service/reads/read-path.js';

/** A cascade with fewer levels never asks for the size of the topic. */
const LEVELS_MIN = 8;
/** Listing about so many rows of an index costs as much as the query of one level. */
const ROWS_PER_LEVEL = 100;
const ROWS_MAX = 200_000;

/** A stored row that names a parent. `parent` is null unless it was asked for. */
export interface NamingRow extends Pick<Entry, 'key' | 'offset'> {
  readonly parent: string | null;
}

type RowsByForm = Map<string, Pick<Entry, 'key' | 'offset'>[]>;

/**
 * Shortens the cascade of a long chain, in which each row names the one before it. Each level of a chain costs a query of all partitions,
 * and finds one row. Once those queries have cost as much as listing the field of every row would, this class does that, and answers all
 * further levels from memory. The cascade guards its rows in the same way, so an outdated list only costs another attempt.
 */
export class ReferenceListing {
  private levels = 0;
  private total: number | null = null;
  private rows: RowsByForm | null = null;

  constructor(
    private readonly field: string,
    private readonly page: (request: FindRequest) => Promise<ScanRead>,
  ) {}

  /** Resolves with null if the caller has to ask the index itself. @throws (rejects) errors of a read */
  async rowsNaming(parents: readonly string[]): Promise<NamingRow[] | null> {
    if (this.rows === null && ++this.levels >= LEVELS_MIN) this.rows = await this.listed();
    const { rows, field } = this;
    if (rows === null) return null;
    return parents.flatMap((parent) =>
      (namingWhere(field, [parent])[field] as readonly FieldValue[]).flatMap(
        (value) => rows.get(formOfValues([value]))?.map((row) => ({ ...row, parent })) ?? [],
      ),
    );
  }

  private async listed(): Promise<RowsByForm | null> {
    try {
      this.total ??= (await this.page(findRequestOf({ limit: 0 }))).total ?? Infinity;
      if (this.total > Math.min(this.levels * ROWS_PER_LEVEL, ROWS_MAX)) return null;
      this.total = Infinity;
      return await this.all();
    } catch (error) {
      if (!isTidelineError(error, 'no-index')) throw error;
      this.total = Infinity;
      return null;
    }
  }

  /** In the order of a field, a row's place is the form of that field and then the key, so no value has to be read. */
  private async all(): Promise<RowsByForm | null> {
    const rows: RowsByForm = new Map();
    const request = findRequestOf({ orderBy: this.field, limit: QUERY_LIMITS.limit, total: false });
    const ofList = formOfValues([[] as never]);
    for (let [after, more, count] = [null as Buffer | null, true, 0]; more;) {
      const page: ScanRead = await this.page({ ...request, after });
      for (const { key, offset, place } of page.entries) {
        const form = place!.toString('latin1', 0, place!.length - key.length);
        // A row from before the constraint may have a list, whose elements only a query finds.
        if (form === ofList || ++count > 2 * ROWS_MAX) return null;
        if (!rows.get(form)?.push({ key, offset })) rows.set(form, [{ key, offset }]);
      }
      after = page.entries.at(-1)?.place ?? after;
      ({ more } = page);
    }
    return rows;
  }
}
