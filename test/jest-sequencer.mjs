import { join, sep } from 'node:path';
import Sequencer from '@jest/test-sequencer';

const FIRST = [
  // These take longest. At the end they would run alone, beside idle cores.
  'test/chaos',
  'test/sim',
  'test/packages',
  'test/bench',
  'test/releases',
  'test/processes',
  'test/nexmark',
  'test/e2e',
  // Their buffers cause many full garbage collections, which are cheap until the worker has loaded Nest and the compiler.
  'libs/views',
  'libs/wire',
  'libs/storage',
  'libs/replica',
  'apps/materializer',
].map((folder) => join(import.meta.dirname, '..', folder, '/'));

const rank = ({ path }) => [...FIRST, ''].findIndex((folder) => path.startsWith(folder));
const nameOf = ({ path }) => path.replaceAll(sep, '/');

/** Gives the spec files the same order on every machine, so that a file which disturbs a later one does so everywhere. */
export default class FixedOrder extends Sequencer {
  sort(tests) {
    return tests.toSorted((a, b) => rank(a) - rank(b) || (nameOf(a) < nameOf(b) ? -1 : 1));
  }
}
