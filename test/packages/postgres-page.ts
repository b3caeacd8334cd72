import { expect, test } from '@jest/globals';
import { reservePorts } from '../support/free-ports.js';
import { hasPostgres, startPostgres } from '../support/postgres-server.js';
import { envWithNode, installFromHere, type Installations } from './installation.js';
import { installNest12 } from './nest-projects.js';
import { PageReader, blocksOf } from './page-steps.js';

/** The table that the page begins with. */
const SHOP = `CREATE TABLE orders (id serial PRIMARY KEY, customer varchar NOT NULL, cents int NOT NULL, address varchar NOT NULL DEFAULT '');
  INSERT INTO orders VALUES (DEFAULT, 'ann', 500, 'not declared')`;

const REFUNDS = `INSERT INTO payments VALUES (1, '2026-03-01Z', 'eu-west'), (2, '2026-03-01Z', 'us-east');
  INSERT INTO refunds SELECT id, id, at, 5 FROM payments`;

/** Declares the test that follows docs/postgres.md as it is printed. */
export const testPostgresPage = (installations: Installations): void =>
  (hasPostgres('docs/postgres.md') ? test : test.skip)(
    'take a Nest application with TypeORM from its entity to a live total, as docs/postgres.md does',
    async () => {
      const [server, ports] = await Promise.all([startPostgres(), reservePorts(1)]);
      const project = await installNest12(installations, 'typeorm');
      installFromHere(project, ['@nestjs/typeorm', 'pg']);
      await server.sql(`CREATE ROLE shop LOGIN PASSWORD 'secret'`);
      await server.sql('CREATE DATABASE shop OWNER shop');
      const url = `postgres://shop:secret@127.0.0.1:${server.port}/shop`;
      await server.sql(SHOP, undefined, url);
      const urls = {
        DATABASE_URL: url,
        SUPERUSER_URL: url.replace('shop:secret', 'postgres'),
        TIDELINE_POSTGRES: url.replace('shop:secret', 'tideline:your-password'),
      };
      const reader = new PageReader(project, ports.basePort, { ...envWithNode(server.programs), ...urls });
      try {
        reader.save(blocksOf('docs/tutorial.md').find(({ file }) => file === 'src/main.ts')!);
        for (const block of blocksOf('docs/postgres.md')) {
          if (block.file !== undefined) reader.save(block);
          else if (block.code.startsWith('CREATE ROLE')) await server.sql(block.code);
          else if (block.language === 'sql') await server.sql(block.code, undefined, url);
          else if (block.language === 'console') await reader.type(block);
          else if (block.code.includes('tideline start')) await reader.startNode(block.code);
          else if (block.code === 'npm start\n') await reader.startApp(block.code);
          // The reader names its own port, at which no node runs yet, and that sets the exit code.
          else if (block.code.includes('> setup.sql')) await reader.run(`${block.code.trim()} || true`);
          else expect(await reader.run(`${block.code.trim()} || true`)).toMatch(/^-- PostgreSQL at .* is ready/m);
        }
        const totals: string[] = [];
        for await (const chunk of (await fetch(`http://${reader.appUrl}/revenue/ann`)).body!) {
          totals.push(
            ...(Buffer.from(chunk)
              .toString()
              .match(/(?<="cents":)\d+/g) ?? []),
          );
          if (totals.length === 1) await server.sql('DELETE FROM orders WHERE id = 1', undefined, url);
          if (totals.length === 2) break;
        }
        expect(totals).toEqual(['1400', '400']);
        expect(await reader.run('curl -s localhost:7400/v1/views/orders/entries/2')).toBe(
          '{"customer":"ann","cents":400}',
        );
        await reader.stop();
        await server.sql(REFUNDS, undefined, url);
        await reader.run('npx tideline apply src/refunds.ts --dry-run | psql -v ON_ERROR_STOP=1 "$SUPERUSER_URL"');
        await reader.startNode('npx tideline start --views src/refunds.ts\n');
        const { entries } = JSON.parse(
          await reader.run('curl -s localhost:7400/v1/views/european-refunds/entries?values=true'),
        );
        expect(entries).toMatchObject([{ key: '1', value: { cents: 5, region: 'eu-west' } }]);
      } finally {
        await reader.stop();
        await server.stop();
        ports.release();
      }
    },
  );
