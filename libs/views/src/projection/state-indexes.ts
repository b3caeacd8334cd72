import { prefixOf } from '#maps';
import type { IndexRule, Items } from '../queries/indexes.js';
import type { IndexedValues, ProjectionDefinition } from './definition.js';

export const itemsOfValues = (indexed: IndexedValues): Items =>
  indexed.map((values) => ({ prefixes: values.map(prefixOf), lists: 0 }));

/** Returns the rule of a view's `indexes` and `sorted`. Each has its own function, which may be impure, and so its own checksum. */
export const ruleOfFunctions = (definition: ProjectionDefinition): IndexRule => ({
  by: definition.indexNames.map(() => []),
  checks: definition.indexNames.map((_name, i) => [i]),
  itemsOf: (key, text, logTime) => {
    const values = definition.storedIndexedBy(key, text ?? 'null', logTime);
    return 'message' in values ? values : itemsOfValues(values);
  },
  reportImpure: (number, key) => {
    const message = `the index ${definition.indexNames[number]} gives other values for a state than when that was stored`;
    definition.boundary.report('impure-index', message, Buffer.from(key, 'latin1').toString());
  },
});
