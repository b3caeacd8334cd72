import { describe, expect, test } from '@jest/globals';
import { transformSync } from 'esbuild';
import { THIS_PROGRAM } from '#kernel';
import { BUILT_IN_TYPES, MapView, type DataType, type Write } from '#maps';
import { result } from '#wire';
import { TypedEntry } from '../../../libs/maps/src/testing/index.js';
import { dataTypeConformance } from '../../../libs/maps/src/testing/data-type.conformance.js';
import { blocksOf } from '../../packages/page-steps.js';

/** Runs the example of docs/new-data-type.md, with the row that the page tells its reader to add to LEVEL_OF. */
const typeOfPage = (): DataType => {
  const [example] = blocksOf('docs/new-data-type.md');
  const libraries: Record<string, unknown> = {
    '#kernel': { LEVEL_OF: { maximum: THIS_PROGRAM.level + 1 } },
    '#wire': { result },
  };
  const { code } = transformSync(example.code, { loader: 'ts', format: 'cjs' });
  const module = { exports: {} as { maximum: DataType } };
  new Function('module', 'require', code)(module, (name: string) => libraries[name]);
  return module.exports.maximum;
};

const maximum: DataType = { ...typeOfPage(), contentType: 'application/vnd.example.maximum' };
const observe = maximum.commands['max.observe'];

describe('a data type from outside the library', () => {
  dataTypeConformance(maximum, ['12', '999999999']);

  test('works alongside the built-in types', () => {
    const typedEntry = new TypedEntry([...BUILT_IN_TYPES, maximum]);
    expect([typedEntry.run('max.observe', 5), typedEntry.run('max.observe', 3), typedEntry.run('incr')]).toEqual([
      5,
      5,
      'wrong-type',
    ]);
    expect([
      typedEntry.problem('max.observe', 'x'),
      typedEntry.run('max.observe', 'x'),
      typedEntry.problem('incr'),
    ]).toEqual(['bad-request', 'bad-request', null]);
    expect(typedEntry.run('max.get')).toBe(5);
    expect(typedEntry.entry?.contentType).toBe('application/vnd.example.maximum');
  });

  test('cannot reuse the name of an existing command', () => {
    expect(
      () => new MapView({ dataTypes: [...BUILT_IN_TYPES, { name: 'mine', commands: { incr: observe } }] }),
    ).toThrow('incr');
  });
});

describe('a data type with defects', () => {
  const broken = (apply: Write['apply']): Write => ({ usage: 'key', apply });
  const defective: DataType = {
    name: 'defective',
    commands: {
      works: broken(() => ({ effect: 'put', value: Buffer.from('fine'), result: result.integer(1) })),
      throws: broken(() => {
        throw new Error(`differs from host to host: ${Math.random()}`);
      }),
      spoils: broken((state, _args, record) => {
        state?.value.fill(0);
        record.key.fill(0);
        throw new Error('after it has written where it must not');
      }),
      'throws-nothing': broken(() => {
        // oxlint-disable-next-line no-throw-literal
        throw undefined as unknown as Error;
      }),
      'validate-throws': { ...broken(() => ({ effect: 'none' })), validate: () => JSON.parse('{') as null },
      'puts-text': broken(() => ({ effect: 'put', value: 'text' as unknown as Buffer })),
      'gives-a-promise': broken(() => Promise.resolve({ effect: 'none' }) as never),
      'gives-nothing': broken(() => undefined as never),
      'puts-too-much': broken(() => ({ effect: 'put', value: Buffer.alloc(1024 * 1024 + 1) })),
      'says-too-much': broken(() => ({ effect: 'delete', result: result.text('x'.repeat(9_000_000)) })),
    },
  };
  const names = Object.keys(defective.commands).filter((name) => name !== 'works');

  test.each(names)('is contained: command %s has no effect and the view keeps working', (name) => {
    const typedEntry = new TypedEntry([defective]);
    typedEntry.run('works');
    const { offset } = typedEntry.entry!;
    expect(['internal', 'record-too-large']).toContain(typedEntry.run(name));
    expect(typedEntry.entry).toMatchObject({ offset, value: Buffer.from('fine') });
    expect(typedEntry.run('works')).toBe(1);
  });

  test('is reported, and replicas agree on the results', () => {
    const reported: string[] = [];
    const typedEntry = new TypedEntry([defective]);
    const replica = new MapView({ dataTypes: [defective], onDefect: (_error, { name }) => reported.push(name) });
    const apply = typedEntry.view.applyBatches.bind(typedEntry.view);
    typedEntry.view.applyBatches = (batches) => {
      apply(batches);
      replica.applyBatches(batches);
    };
    const results = names.map((name) => [typedEntry.apply('works'), typedEntry.apply(name)]);
    expect(reported).toEqual(names.slice(0, 7));
    expect([typedEntry.view.defectCount, replica.defectCount]).toEqual([7, 7]);
    expect(replica.digest).toBe(typedEntry.view.digest);
    const range = { firstOffset: 1 as never, lastOffset: typedEntry.view.offset };
    expect(replica.results(range)).toEqual(results.flat());
  });
});
