import type { Replacement } from '../../mutants.js';

const DERIVED = 'libs/views/src/derived';
const MATERIALIZER = 'apps/materializer/src';
const MEMORY = 'libs/maps/src/memory';

/** Defects of the cache of views that whole nodes must find. */
export const RESTART_MUTANTS = {
  'expired-rows-return': [
    {
      file: `${DERIVED}/in-place-partition.js`,
      find: 'has retracted.\n        this.retractedTime = time;',
      replace: '',
    },
  ],
  'prefix-used-twice': [
    { file: `${DERIVED}/group-by.js`, find: 'inputs.groups = yield* readValue();', replace: 'yield* readValue();' },
  ],
  'frozen-page-changed': [
    { file: `${MEMORY}/sorted-bytes.js`, find: 'this.shared?.giveUp(page) === true', replace: 'false' },
  ],
  /** A page's frame ends with all of its memory, which the reader ignores. */
  'raw-pages': [
    {
      file: `${MEMORY}/sorted-page.js`,
      find: 'return page.buffer;',
      replace: 'return Buffer.concat([page.buffer, buffer]);',
    },
    {
      file: `${MEMORY}/sorted-page.js`,
      find: 'page.count = frame.readUInt32LE(4);',
      replace: 'page.count = frame.readUInt32LE(4); frame = frame.subarray(0, -page.buffer.length);',
    },
  ],
  'place-not-checked': [
    {
      file: `${MATERIALIZER}/derived/in-place-reader.js`,
      find: 'digest !== position.digest || logTime !== position.logTime',
      replace: 'false',
    },
  ],
  'key-without-code': [
    {
      file: `${MATERIALIZER}/partition/starting/view-cache.js`,
      find: 'key.parts[each] !== head.key[each]',
      replace: "!each.endsWith('its code') && key.parts[each] !== head.key[each]",
    },
  ],
  'files-outlive-snapshots': [
    {
      file: `${MATERIALIZER}/snapshots/cache-folder.js`,
      find: 'else if (!this.hasSnapshotsFor(name, head))',
      replace: 'else if (false)',
    },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

/** The fault that reveals each mutant. */
export const FAULT_OF: Record<keyof typeof RESTART_MUTANTS, string> = {
  'expired-rows-return': 'kill',
  'prefix-used-twice': 'stop',
  'frozen-page-changed': 'kill',
  'raw-pages': 'stop',
  'place-not-checked': 'lost end of the log',
  'key-without-code': 'release',
  'files-outlive-snapshots': 'stop',
};
