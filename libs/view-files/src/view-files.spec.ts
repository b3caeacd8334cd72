import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from '@jest/globals';
import type { TidelineError } from '#kernel';
import { ViewFiles } from './view-files.js';

const VIEW = `import { Apply, View, type ViewEvent } from 'tideline/views';
import { centsOf } from './money.js';

interface Paid { readonly cents: number }

@View<number>({ topic: 'orders', name: 'cents', version: 1 })
export class Cents {
  @Apply('paid')
  paid(sum: number | null, { value }: ViewEvent<Paid>): number {
    return (sum ?? 0) + centsOf(value);
  }
}
`;
const MONEY = 'export const centsOf = (paid: { cents: number }): number => paid.cents;\n';

describe("projections in a user's files", () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-views-'));
  const file = join(folder, 'views.ts');
  const write = (name: string, text: string): void => {
    writeFileSync(join(folder, `${name}.new`), text);
    renameSync(join(folder, `${name}.new`), join(folder, name));
  };
  const errorOf = async (path: string): Promise<string> =>
    ViewFiles.open(path).then(
      () => 'none',
      ({ message }: TidelineError) => message,
    );
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  test.each(['mts', 'mjs'])('are loaded from .%s files', async (extension) => {
    const own = mkdtempSync(join(folder, 'modules-'));
    writeFileSync(join(own, `version.${extension}`), 'export const version = 3;');
    writeFileSync(
      join(own, `views.${extension}`),
      "import { Apply, View } from 'tideline/views';\nimport { version } from './version.mjs';\n" +
        "@View({ topic: 'orders', name: 'more', version })\nexport class More { @Apply() any() { return 1; } }\n",
    );
    expect((await ViewFiles.open(join(own, `views.${extension}`))).definitions.map(({ id }) => id)).toEqual(['more@3']);
  });

  test('are loaded from a file with its imports, and from a folder', async () => {
    write('money.ts', MONEY);
    write('views.ts', VIEW);
    write('views.spec.ts', 'throw new Error("a test is no view");');
    write(
      'more.cjs',
      "const { Apply, View } = require('tideline/views');\nclass More { any() { return 1; } }\n" +
        "Apply()(More.prototype, 'any');\nView({ topic: 'orders', name: 'more', version: 2 })(More);\nmodule.exports = { More };\n",
    );
    expect((await ViewFiles.open(file)).definitions.map(({ id }) => id)).toEqual(['cents@1']);
    expect((await ViewFiles.open(folder)).definitions.map(({ id }) => id)).toEqual(['more@2', 'cents@1']);
  });

  test('report load errors with the file and line', async () => {
    write('wrong.ts', `const one = 1;\n\nconst two = = 2;\n`);
    expect(await errorOf(join(folder, 'wrong.ts'))).toMatch(/wrong\.ts:3: Expression expected/);
    write('wrong.ts', `interface Long {\n  a: 1;\n}\nexport const a = (null as unknown as Long).a;\n`);
    expect(await errorOf(join(folder, 'wrong.ts'))).toMatch(/wrong\.ts:4: TypeError: Cannot read/);
    write('wrong.ts', `import './nowhere.js';\n`);
    expect(await errorOf(join(folder, 'wrong.ts'))).toMatch(/wrong\.ts:1: Error: there is no module \.\/nowhere\.js/);
    write('wrong.ts', 'export class Unmarked {}\n');
    expect(await errorOf(join(folder, 'wrong.ts'))).toContain('no class marked with @View is exported');
    expect(await errorOf(join(folder, 'absent.ts'))).toContain('there is no such file or folder');
  });

  test('are reloaded when they or their imports change, and a failed reload is reported', async () => {
    write('money.ts', MONEY);
    const files = await ViewFiles.open(file, true);
    const [{ id }] = files.definitions;
    expect(id).toMatch(/^cents@1-[0-9a-f]{8}$/);
    let next: (event: string) => void = () => undefined;
    const event = (): Promise<string> => new Promise((resolve) => (next = resolve));
    files.follow({
      changed: ({ definitions: [definition] }) => next(definition.id),
      failed: ({ message }) => next(message),
    });
    try {
      let nextEvent = event();
      write('money.ts', `${MONEY.replace('paid.cents;', '2 * paid.cents')};`);
      const changed = await nextEvent;
      expect([changed.slice(0, 8), changed === id]).toEqual(['cents@1-', false]);
      nextEvent = event();
      write('money.ts', 'export const = 1;');
      expect(await nextEvent).toMatch(/money\.ts:1: /);
      nextEvent = event();
      write('money.ts', MONEY);
      expect(await nextEvent).toBe(id);
    } finally {
      files.stop();
    }
  });
});
