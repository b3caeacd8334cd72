import { randomBelow, type Rng } from '#kernel';
import type { OnDelete } from '#views';

/** A model of `belongsTo` on plain maps, which shares no code with the gateway. A row's name is `topic/key`. */

export const TOPICS = ['t0', 't1', 't2', 't3'];
export const FIELDS = ['p', 'q'] as const;

export interface Relation {
  readonly child: string;
  readonly field: (typeof FIELDS)[number];
  readonly parent: string;
  readonly onDelete: OnDelete;
}

export interface Row {
  readonly tag: number;
  readonly p: string | null;
  readonly q: string | null;
}

export type Rows = ReadonlyMap<string, Row>;

/** The writes of a transaction: puts, then deletions, then further puts. */
export interface Writes {
  readonly before: readonly (readonly [name: string, row: Row])[];
  readonly deleted: readonly string[];
  readonly behind: readonly (readonly [name: string, row: Row])[];
}

export const pick = <Item>(rng: Rng, items: readonly Item[]): Item => items[randomBelow(rng, items.length)];
export const topicOf = (name: string): string => name.split('/')[0];

/** Each field names its own topic or an earlier one. */
export const randomRelations = (rng: Rng): Relation[] =>
  TOPICS.flatMap((child, i) =>
    FIELDS.map((field) => ({
      child,
      field,
      parent: pick(rng, TOPICS.slice(0, i + 1)),
      onDelete: pick<OnDelete>(rng, ['delete', 'delete', 'delete', 'null', 'null', 'refuse']),
    })),
  );

/** Returns the file that declares the topics. */
export const viewsOf = (rng: Rng, relations: readonly Relation[]): string => {
  const declarations = TOPICS.map((name) => {
    const fields = relations
      .filter(({ child }) => child === name)
      .map(
        ({ field, parent, onDelete }) =>
          `${field}: { topic: ${parent === name ? `'${name}'` : parent}, onDelete: '${onDelete}' }`,
      );
    const by = pick(rng, ['[]', "[['p', 'tag']]"]);
    return `export const ${name} = topic('${name}', { value, partitions: ${1 + randomBelow(rng, 2)}, by: ${by}, belongsTo: { ${fields.join()} } });`;
  });
  return `import { z } from 'zod';
    import { topic } from 'tideline/views';
    const value = z.object({ tag: z.int(), p: z.string().nullable(), q: z.string().nullable() });
    ${declarations.join('\n')}`;
};

export class RelationsModel {
  constructor(readonly relations: readonly Relation[]) {}

  /** Returns the parents that a row names. */
  parentsOf(name: string, row: Row): (Relation & { readonly name: string })[] {
    return this.relations
      .filter(({ child, field }) => child === topicOf(name) && row[field] !== null)
      .map((relation) => ({ ...relation, name: `${relation.parent}/${row[relation.field]}` }));
  }

  /** Returns these names, and those of all rows that are deleted with them. */
  doomed(rows: Rows, names: Iterable<string>): Set<string> {
    const doomed = new Set(names);
    for (let size = -1; size < doomed.size;) {
      ({ size } = doomed);
      for (const [name, row] of rows)
        if (this.parentsOf(name, row).some((parent) => parent.onDelete === 'delete' && doomed.has(parent.name)))
          doomed.add(name);
    }
    return doomed;
  }

  /** Returns the rows as the writes leave them, whether or not that state is allowed. Only the last write of a key counts. */
  after(stored: Rows, { before, deleted, behind }: Writes): Rows {
    const late = new Map(behind);
    const rows = new Map([...stored, ...before].filter(([name]) => !late.has(name)));
    const doomed = this.doomed(
      rows,
      deleted.filter((name) => !late.has(name)),
    );
    for (const name of doomed) rows.delete(name);
    for (const [name, row] of rows)
      for (const { onDelete, field, name: parent } of this.parentsOf(name, row))
        if (onDelete === 'null' && doomed.has(parent)) rows.set(name, { ...rows.get(name)!, [field]: null });
    return new Map([...rows, ...late]);
  }

  orphansIn(rows: Rows): string[] {
    return [...rows].flatMap(([name, row]) =>
      this.parentsOf(name, row).some((parent) => !rows.has(parent.name)) ? name : [],
    );
  }

  /** Returns null if the writes are refused. */
  committed(stored: Rows, writes: Writes): Rows | null {
    const rows = this.after(stored, writes);
    return this.orphansIn(rows).length === 0 ? rows : null;
  }

  /** Counts the other rows that a deletion reaches. Deleted rows count for their topic, and all others for their field. */
  reachedBy(rows: Rows, names: readonly string[]): Record<string, number> {
    const doomed = this.doomed(rows, names);
    const counts: Record<string, number> = {};
    for (const [name, row] of rows) {
      const fields = this.parentsOf(name, row).filter((parent) => doomed.has(parent.name));
      const labels = doomed.has(name)
        ? [`delete ${topicOf(name)}`]
        : fields.map(({ onDelete, child, field }) => `${onDelete} ${child}.${field}`);
      if (!names.includes(name)) for (const label of labels) counts[label] = (counts[label] ?? 0) + 1;
    }
    return counts;
  }
}
