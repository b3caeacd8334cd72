import type { FastifyInstance, FastifyRequest } from 'fastify';
import { ref } from '#api';
import { probeSchema } from '#platform';
import type { DeclaredTopic, DeclaredTopics } from '#views';
import { components } from '../json/answer-schemas.js';
import { registerConsole } from './console-files.js';
import { swagger } from './fastify-plugins.js';
import { useRouteSchemas } from './route-schema.js';
import { checkText, componentOf, schemasOf } from './topic-schemas.js';

/** The parts of a route's description that the page shows. */
interface Operation {
  readonly tags: readonly string[];
  readonly summary: string;
  readonly description?: string;
  readonly parameters?: readonly {
    readonly name: string;
    readonly in: string;
    readonly description?: string;
    readonly schema: { readonly enum?: readonly string[] };
  }[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema?: object }>> };
  readonly responses: Readonly<Record<string, { readonly description: string; readonly content?: object }>>;
}

const escape = (text: string): string =>
  text.replace(/[&<>"]/g, (char) => ({ '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' })[char]!);

/** Descriptions have paragraphs and `code`, and no other Markdown. */
const prose = (text: string): string =>
  escape(text)
    .replace(/`([^`]+)`/g, '<code>$1</code>')
    .replaceAll('\n\n', '<br><br>');

const typesOf = (content: object = {}): string => Object.keys(content).join(', ');

/** Shows the media types of a body, and the schema of its JSON with links to the shared schemas. */
const bodyPart = ({ content }: NonNullable<Operation['requestBody']>): string => {
  const types = `<p>Body: <code>${escape(typesOf(content))}</code></p>`;
  const schema = content['application/json']?.schema;
  if (schema === undefined) return types;
  const text = escape(JSON.stringify(schema, null, 2)).replace(
    /#\/components\/schemas\/(\w+)/g,
    '<a href="#$1">$1</a>',
  );
  return `${types}<details><summary>Schema</summary><pre>${text}</pre></details>`;
};

const operationSection = (path: string, method: string, operation: Operation): string => {
  const { summary, parameters = [], requestBody, responses } = operation;
  const rows = parameters.map(({ name, in: place, description = '', schema }) => {
    const values = schema.enum ? ` <i>${escape(schema.enum.join(' | '))}</i>` : '';
    return `<tr><td><code>${escape(name)}</code></td><td>${place}</td><td>${prose(description)}${values}</td></tr>`;
  });
  const answers = Object.entries(responses).map(([status, { description, content }]) => {
    const types = content ? ` (${typesOf(content)})` : '';
    return `<li><b>${status === 'default' ? 'else' : status}</b> ${escape(description + types)}</li>`;
  });
  return (
    `<section><h3><b>${method.toUpperCase()}</b> <code>${escape(path)}</code></h3><p>${prose(summary)}</p>` +
    (operation.description ? `<p>${prose(operation.description)}</p>` : '') +
    `<table>${rows.join('')}</table>` +
    (requestBody ? bodyPart(requestBody) : '') +
    `<ul>${answers.join('')}</ul></section>`
  );
};

const topicSection = (declared: DeclaredTopic): string => {
  const parts = schemasOf(declared).map(({ type, schema }) => {
    const title = type === null ? 'Values' : `Events of type <code>${escape(type)}</code>`;
    const body =
      typeof schema === 'string' ? `<p>${escape(schema)}</p>` : `<pre>${escape(JSON.stringify(schema, null, 2))}</pre>`;
    return `<h4>${title}</h4>${body}`;
  });
  return `<section><h3><code>${escape(declared.name)}</code></h3>${parts.join('')}<p>${checkText(declared)}</p></section>`;
};

/** The document as one page that loads nothing from elsewhere and needs no script. */
const render = (
  paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>,
  topics: readonly DeclaredTopic[],
): string => {
  const operations = Object.entries(paths).flatMap(([path, item]) =>
    Object.entries(item).map(([method, operation]) => ({ path, method, operation })),
  );
  const sections = tags.map(({ name, description }) => {
    const ofTag = operations.filter(({ operation }) => operation.tags.includes(name));
    const shown = ofTag.map(({ path, method, operation }) => operationSection(path, method, operation));
    return `<h2>${escape(name)}</h2><p>${escape(description)}</p>${shown.join('')}`;
  });
  if (topics.length > 0) sections.unshift(`<h2>Declared topics</h2>${topics.map(topicSection).join('')}`);
  const details = Object.entries(components).map(
    ([name, schema]) =>
      `<details id="${escape(name)}"><summary>${escape(name)}</summary><pre>${escape(JSON.stringify(schema, null, 2))}</pre></details>`,
  );
  return `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>${escape(info.title)}</title>
<style>body{font:16px/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;padding:0 1rem;color:#1a2530;background:#fff}
code,pre{font:14px/1.4 ui-monospace,monospace;white-space:pre-wrap;overflow-wrap:anywhere}a{color:#0a6c8c}section{border:1px solid #d5dde5;border-radius:6px;padding:.2rem 1rem;margin:1rem 0}
td{padding:.15rem .8rem .15rem 0;vertical-align:top}h3 b{color:#0a6c8c}i{color:#5a6875}
@media(prefers-color-scheme:dark){body{color:#dbe4ec;background:#10171e}section{border-color:#2b3742}h3 b,a{color:#58c4e4}i{color:#9aa9b5}}</style>
<h1>${escape(info.title)}</h1><p>${prose(info.description)}</p><p>As JSON: <a href="/openapi.json">/openapi.json</a></p>
${sections.join('\n')}<h2>Schemas</h2>${details.join('\n')}</html>`;
};

const info = {
  title: 'Tideline',
  version: '1',
  description:
    'Tideline is a server that keeps totals, joins and lists up to date. Errors are problem details (RFC 9457) with a stable code.\n\n' +
    'Unknown parameters and fields are refused. JSON may nest 64 levels, and may not have members named `__proto__`, `constructor` or `prototype`. ' +
    'JSON with more than 50,000 members gets 413, headers above 16 KiB get 431, and a body with a `Content-Encoding` gets 415. ' +
    "Times without a zone are in the node's zone.\n\n" +
    'A `Host` that `--allowed-hosts` does not cover gets 421, so proxies must forward that header. ' +
    'Cross-origin requests get 403 unless `--cors-origins` lists their origin.',
  license: { name: 'Apache-2.0' },
};

const securitySchemes = {
  password: { type: 'http', scheme: 'basic', description: 'Name and password of a user' },
  token: { type: 'http', scheme: 'bearer', description: 'A token of a user, or of the OpenID Connect provider' },
} as const;

const tags = [
  { name: 'topics', description: 'Manage topics, and append and read records' },
  { name: 'views', description: 'Read and write entries, and manage views' },
  { name: 'transactions', description: "Write to several topics atomically, and manage Kafka's open transactions" },
  { name: 'groups', description: 'Consumer groups and their offsets' },
  { name: 'history', description: "A node's metric samples" },
  { name: 'cluster', description: 'Nodes, partition leaders and cluster maintenance' },
  { name: 'releases', description: 'Release changed topics, views and streams, as tideline deploy does' },
  { name: 'users', description: 'Users, tokens and access rules' },
  { name: 'login', description: 'Cookie login for browsers' },
  { name: 'probes', description: 'Health checks, metrics and documentation' },
];

const problem = {
  description: 'An error, as problem details (RFC 9457)',
  content: { 'application/problem+json': { schema: ref('Problem') } },
};

const FRONT_PAGE = `This is a node of Tideline, a server that keeps totals, joins and lists up to date.

/docs            the interface, for people
/openapi.json    the same, for programs
/v1/topics       topics
/v1/views        views
/v1/cluster      nodes and leaders
/readyz?verbose  health
/metrics         figures for Prometheus
`;

/** Serves the OpenAPI document, built from the schemas of the routes registered after this call, and its HTML version. */
export const registerDocs = (fastify: FastifyInstance, declared: DeclaredTopics): void => {
  const topicsFor = ({ user }: FastifyRequest): DeclaredTopic[] =>
    [...declared.byName.values()].filter(({ name }) => user.mayKnow(name));
  void fastify.register(swagger, {
    openapi: {
      openapi: '3.1.0',
      info,
      tags,
      components: { schemas: components as never, securitySchemes },
      // No credentials are needed while the cluster has no users.
      security: [{}, { password: [] }, { token: [] }],
    },
    transform: ({ schema, url }) => ({
      url,
      schema: { ...schema, response: { ...(schema?.response as object), default: problem } },
    }),
  });
  void fastify.register(async (plain: FastifyInstance) => {
    const scope = useRouteSchemas(plain);
    scope.get('/openapi.json', { schema: probeSchema('This API description as OpenAPI 3.1 JSON') }, (request) => {
      const document = fastify.swagger() as { readonly components: { readonly schemas: object } };
      const topics = Object.fromEntries(topicsFor(request).map((each) => [`topic.${each.name}`, componentOf(each)]));
      return {
        ...document,
        components: { ...document.components, schemas: { ...document.components.schemas, ...topics } },
      };
    });
    const sendConsole = registerConsole(plain);
    scope.get(
      '/',
      {
        schema: probeSchema(
          'The web console for browsers; a plain-text list of entry points for other clients',
          'text/plain',
        ),
        config: { access: 'open' },
      },
      (request, reply) => {
        if (!/\btext\/html\b/.test(request.headers.accept ?? ''))
          return reply.type('text/plain; charset=utf-8').send(FRONT_PAGE);
        if (sendConsole !== null) return sendConsole(request, reply);
        const linked = FRONT_PAGE.replace(/^\/\S*/gm, '<a href="$&">$&</a>');
        return reply
          .type('text/html; charset=utf-8')
          .header('content-security-policy', "default-src 'none'")
          .send(`<!doctype html><html lang="en"><title>Tideline</title><pre>${linked}</pre></html>`);
      },
    );
    scope.get('/docs', { schema: probeSchema('This API description as an HTML page', 'text/html') }, (request, reply) =>
      reply
        .type('text/html; charset=utf-8')
        .header('content-security-policy', "default-src 'none'; style-src 'unsafe-inline'")
        .send(render(fastify.swagger().paths as never, topicsFor(request))),
    );
  });
};
