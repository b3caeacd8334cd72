import { randomBytes } from 'node:crypto';
import { cpSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { expectSoon, launchBrowser, withBrowser } from '../e2e/console/console-page.js';
import { reservePorts, type ReservedPorts } from '../support/free-ports.js';
import { TARBALLS, run } from './installation.js';
import { PageReader } from './page-steps.js';

const EXAMPLE = 'examples/conduit';
/** The folders that appear when somebody runs the example in the repository. */
const GENERATED = ['node_modules', 'dist', 'data'];
const MARKUP = '<b>Black</b> & <i>strong</i>';

/** Declares the tests of examples/conduit. It runs in a folder of a project of Nest 12, whose packages it shares. */
export const describeConduit = (projectOf: () => string): void =>
  describe(`with ${EXAMPLE},`, () => {
    let cwd: string;
    let ports: ReservedPorts;
    let node: PageReader;
    let app: PageReader;

    beforeAll(async () => {
      cwd = join(projectOf(), 'conduit');
      cpSync(EXAMPLE, cwd, { recursive: true, filter: (path) => !GENERATED.includes(basename(path)) });
      symlinkSync(resolve('node_modules/jose'), join(projectOf(), 'node_modules/jose'));
      ports = await reservePorts(1);
      const env = { ...process.env, JWT_SECRET: randomBytes(32).toString('hex') };
      [node, app] = [new PageReader(cwd, ports.basePort), new PageReader(cwd, ports.basePort, env)];
      await app.run('npm run build');
    });

    afterAll(async () => {
      await app.stop();
      await node.stop();
      ports.release();
      rmSync(cwd, { recursive: true });
    });

    const call = async (method: string, path: string, token = '', body?: object): Promise<any> => {
      const headers = { 'content-type': 'application/json', ...(token && { authorization: `Token ${token}` }) };
      const response = await fetch(`http://${app.appUrl}/api/${path}`, { method, headers, body: JSON.stringify(body) });
      const text = await response.text();
      if (!response.ok) throw new Error(`${method} ${path}: ${text}`);
      return text && JSON.parse(text);
    };

    const register = async (username: string): Promise<string> => {
      const user = { username, email: `${username}@example.com`, password: 'correct horse' };
      return (await call('POST', 'users', '', { user })).user.token;
    };

    /** Resolves with the article's path. */
    const publish = async (token: string, title: string, tag: string): Promise<string> => {
      const article = { title, description: `On ${title}`, body: 'Let the water cool.', tagList: [tag] };
      return `articles/${(await call('POST', 'articles', token, { article })).article.slug}`;
    };

    test('pass its own tests', async () => {
      const { dependencies } = JSON.parse(readFileSync(join(cwd, 'package.json'), 'utf8'));
      expect(dependencies.tideline).toBe(`file:../../${TARBALLS.tideline}`);
      const { stdout } = await run('sh', ['-c', 'npm test && npm run test:e2e'], { cwd });
      expect(stripVTControlCharacters(stdout)).toMatch(/Tests +1 passed \(1\).*Tests +11 passed \(11\)/s);
    });

    withBrowser('in a browser,', () => {
      test('follow additions, favorites and a cascade, also across a restart of the node', async () => {
        await node.startNode('npm run tideline');
        await app.startApp('npm run start:prod');
        const [ann, bob] = await Promise.all([register('ann'), register('bob')]);
        const browser = await launchBrowser();
        try {
          let streams = 0;
          const open = async (query: string): Promise<(...lines: string[]) => Promise<void>> => {
            const page = await browser.newPage();
            page.on('request', (request) => (streams += Number(request.resourceType() === 'eventsource')));
            await page.goto(`http://${app.appUrl}/?${query}`);
            return (...lines) => expectSoon(() => page.locator('p, h2, small').allTextContents(), lines);
          };
          const [teaShows, favoritesShow] = [await open('tag=tea'), await open('favorited=bob')];
          const card = (title: string, hearts: number): string[] => [title, `On ${title}`, `ann · ♥ ${hearts} · tea`];
          await teaShows('Articles: 0');
          await favoritesShow('Articles: 0');

          const green = await publish(ann, 'Green', 'tea');
          await publish(ann, 'Espresso', 'coffee');
          const black = await publish(ann, MARKUP, 'tea');
          await teaShows('Articles: 2', ...card(MARKUP, 0), ...card('Green', 0));

          await call('POST', `${green}/favorite`, bob);
          await call('POST', `${green}/comments`, bob, { comment: { body: 'Thanks' } });
          await teaShows('Articles: 2', ...card(MARKUP, 0), ...card('Green', 1));
          await favoritesShow('Articles: 1', ...card('Green', 1));

          const children = (): Promise<number[]> =>
            Promise.all(
              ['comments', 'favorites'].map(async (view) => {
                const response = await fetch(`http://${node.nodeUrl}/v1/views/${view}/entries`);
                return ((await response.json()) as { entries: unknown[] }).entries.length;
              }),
            );
          expect(await children()).toEqual([1, 1]);
          await call('DELETE', green, ann);
          expect(await children()).toEqual([0, 0]);
          await teaShows('Articles: 1', ...card(MARKUP, 0));
          await favoritesShow('Articles: 0');

          await node.stop();
          await node.startNode('npm run tideline');
          await call('POST', `${black}/favorite`, bob);
          await publish(ann, 'White', 'tea');
          await teaShows('Articles: 2', ...card('White', 0), ...card(MARKUP, 1));
          await favoritesShow('Articles: 1', ...card(MARKUP, 1));
          // A browser opens a stream again that has ended, which would hide a live query that has failed.
          expect(streams).toBe(2);
        } finally {
          await browser.close();
        }
      });
    });
  });
