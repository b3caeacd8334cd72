import { join, sep } from 'node:path';
import Sequencer from '@jest/test-sequencer';

/** The starts of the paths that run first, in this order. */
const FIRST = [
  // These take longest. At the end they would run alone, beside an idle core.
  'test/packages/',
  'test/sim/every-scenario/',
  'test/sim/nodes/every-chore.',
  'test/processes/second-day.',
  // Their buffers cause many full garbage collections, which are cheap until the worker has loaded Nest and the compiler.
  'libs/maps/',
  'libs/views/',
  'libs/wire/',
  'libs/storage/',
  'libs/replica/',
  'apps/materializer/',
  // The files of these folders take longer than the rest.
  'test/chaos/',
  'test/processes/',
  'test/sim/',
  'test/bench/',
  'test/nexmark/',
  'test/tpch/',
  'test/recipes/',
  'test/e2e/',
  'test/',
].map((start) => join(import.meta.dirname, '..', start));

const rank = ({ path }) => [...FIRST, ''].findIndex((start) => path.startsWith(start));
const nameOf = ({ path }) => path.replaceAll(sep, '/');

/** Gives the spec files the same order on every machine, so that a file which disturbs a later one does so everywhere. */
export default class FixedOrder extends Sequencer {
  sort(tests) {
    return tests.toSorted((a, b) => rank(a) - rank(b) || (nameOf(a) < nameOf(b) ? -1 : 1));
  }
}
