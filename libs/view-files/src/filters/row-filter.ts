import { randomUUID } from 'node:crypto';
import {
  TableFilter,
  textOfFailure,
  type Boundary,
  type DeclaredTopic,
  type FilterProblem,
  type ValueTopic,
} from '#views';
import { functionHashOf, shortHashOf } from './function-hash.js';
import { schemaHashesOf } from './schema-hashes.js';

/** The `postgres.where` of a topic. */
export interface RowFilter {
  /** Changes whenever the filter may decide otherwise. It is the same in all processes that have the same code and constants. */
  readonly id: string;
  /** Changes with the schema, after which a row that was left out may fit. */
  readonly schemaId: string;
  /** Present if the filter's values cannot be read, so that each process has other ids. It gives the reason and the remedy. */
  readonly idProblem?: string;
  /** Returns whether the topic keeps the row. Throws nothing. */
  test(key: string, json: string): boolean | FilterProblem;
}

const tableFilters = new WeakMap<DeclaredTopic, TableFilter>();
const filters = new WeakMap<DeclaredTopic, RowFilter>();

const idsOf = (declared: ValueTopic, boundary: Boundary): Omit<RowFilter, 'test'> => {
  try {
    const code = functionHashOf(declared.postgres!.where, boundary);
    const { output, whole } = schemaHashesOf(declared, boundary);
    return { id: shortHashOf([code, output]), schemaId: whole };
  } catch (thrown) {
    const id = shortHashOf(randomUUID());
    const reason = textOfFailure(boundary.sources, null, {
      ...boundary.failureOf(thrown),
      place: boundary.placeOf(''),
    });
    const idProblem = `a node cannot tell whether postgres.where has changed, so it copies the table after each restart or change of leader (${reason}). Let the filter use only plain constants and functions, and let Node use its inspector`;
    return { id, schemaId: id, idProblem };
  }
};

const tableFilterOf = (declared: DeclaredTopic): TableFilter | null => {
  if (declared.kind !== 'values' || declared.postgres?.where === undefined) return null;
  if (!tableFilters.has(declared)) tableFilters.set(declared, new TableFilter(declared));
  return tableFilters.get(declared)!;
};

/** Returns null for a topic without `where`. It runs none of the user's code. */
export const filterBoundaryOf = (declared: DeclaredTopic): Boundary | null => tableFilterOf(declared)?.boundary ?? null;

/** Returns null for a topic without `where`. The ids are made before the filter first runs, since it may fill a cache. Throws nothing. */
export const rowFilterOf = (declared: DeclaredTopic): RowFilter | null => {
  const filter = tableFilterOf(declared);
  if (filter === null) return null;
  if (!filters.has(declared)) {
    const ids = idsOf(declared as ValueTopic, filter.boundary);
    filters.set(declared, { ...ids, test: (key, json) => filter.test(key, json) });
  }
  return filters.get(declared)!;
};
