import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { extname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { isStrayName } from '#storage';
import { Type } from 'typebox';
import { TidelineError } from '#kernel';
import { probeSchema } from '#platform';

/** The built console's folder, relative to an installed package, to the compiled file, and to the source file that tests run. */
const FOLDERS = ['./console/', '../../../../console/', '../../../../dist/console/'].map((path) =>
  fileURLToPath(new URL(path, import.meta.url)),
);

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};

/** The console may load scripts, styles and data from its own origin only, and no page may frame it. */
const POLICY = [
  "default-src 'none'",
  ...['script-src', 'style-src', 'img-src', 'connect-src'].map((what) => `${what} 'self'`),
  ...['base-uri', 'form-action', 'frame-ancestors'].map((what) => `${what} 'none'`),
].join('; ');

interface File {
  readonly type: string;
  readonly bytes: Buffer;
  readonly zipped: Buffer;
}

const readFiles = (folder: string): ReadonlyMap<string, File> => {
  const assets = readdirSync(`${folder}assets`).filter((name) => !isStrayName(name));
  const names = ['index.html', 'troubleshooting.html', ...assets.map((name) => `assets/${name}`)];
  return new Map(
    names.map((name) => {
      const bytes = readFileSync(folder + name);
      return [name, { type: TYPES[extname(name)] ?? 'application/octet-stream', bytes, zipped: gzipSync(bytes) }];
    }),
  );
};

/** Serves the console's files from memory. Returns the handler of its page, or null if the console was not built. */
export const registerConsole = (
  fastify: FastifyInstance,
): ((request: FastifyRequest, reply: FastifyReply) => FastifyReply) | null => {
  const folder = FOLDERS.find((path) => existsSync(`${path}index.html`));
  if (folder === undefined) return null;
  const files = readFiles(folder);
  const send = (file: File, request: FastifyRequest, reply: FastifyReply): FastifyReply => {
    void reply.type(file.type).header('x-content-type-options', 'nosniff').header('vary', 'accept-encoding');
    void reply.header('content-security-policy', POLICY).header('referrer-policy', 'no-referrer');
    if (!/\bgzip\b/.test(String(request.headers['accept-encoding']))) return reply.send(file.bytes);
    return reply.header('content-encoding', 'gzip').send(file.zipped);
  };
  const schema = {
    ...probeSchema('A script, a style or an image of the console', '*/*'),
    params: Type.Object({ file: Type.String({ description: 'File name, as referenced by the console page' }) }),
  };
  const open = { schema, config: { access: 'open' } } as const;
  fastify.get<{ Params: { file: string } }>('/assets/:file', open, (request, reply) => {
    const file = files.get(`assets/${request.params.file}`);
    if (file === undefined) throw new TidelineError('not-found', 'the console has no such file: load its page again');
    // An asset's name changes with its content, so it can be cached for ever.
    return send(file, request, reply.header('cache-control', 'public, max-age=31536000, immutable'));
  });
  // The page says nothing about this cluster, and an operator may need it while nobody can log in.
  const help = probeSchema(
    "The symptom, the cause and the remedy of each problem that the cluster's status can name",
    'text/html',
  );
  fastify.get('/troubleshooting', { ...open, schema: help }, (request, reply) =>
    send(files.get('troubleshooting.html')!, request, reply.header('cache-control', 'no-cache')),
  );
  return (request, reply) => send(files.get('index.html')!, request, reply.header('cache-control', 'no-cache'));
};
