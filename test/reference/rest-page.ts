import { ERROR_CODES } from '#kernel';
import { startTestGateway } from '../e2e/support/test-gateway.js';
import {
  describedMembers,
  fieldTable,
  linkedShapeOf,
  membersOf,
  prose,
  sentences,
  withInnerFields,
  type Field,
  type Schema,
} from './json-schemas.js';
import { GENERATED, blocks, code, linkTo, table } from './markdown.js';
import { nestTcpSection } from './nest-tcp-section.js';

interface Described {
  readonly description?: string;
  readonly schema: Schema;
}

type Content = Readonly<Record<string, { readonly schema: Schema }>>;

interface Parameter extends Described {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
}

interface Response {
  readonly description: string;
  readonly headers?: Readonly<Record<string, Described>>;
  readonly content?: Content;
}

interface Operation {
  readonly summary: string;
  readonly description?: string;
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Record<string, Response>>;
}

interface OpenApiDocument {
  readonly info: { readonly description: string };
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

interface Route extends Operation {
  /** Method and path. */
  readonly name: string;
}

/** The sections, in their order. A route belongs to the first whose pattern it matches. */
const SUBJECTS: Readonly<Record<string, RegExp>> = {
  Entries: /\/(entries|find|delete-many|watch|archive)\b/,
  Records: /\/(records|search|tail)$/,
  Transactions: /\/transactions/,
  Topics: /\/v1\/topics/,
  Views: /\/v1\/views(\/\{view\}(\/export|\/snapshots.*)?)?$/,
  'Skipped events': /\/(dead-letters|late-events|skip)/,
  'Consumer groups': /\/v1\/groups/,
  Cluster: /\/v1\/(cluster|history)/,
  Releases: /\/v1\/releases/,
  Users: /\/v1\/(users|login)/,
  'Health and documentation': / \/(?!v1)/,
};

/** A parameter of this many routes is described once, and so are this many members that two bodies share. */
const SHARED_MIN = 3;
const JSON_TYPE = 'application/json';

const subjectOf = ({ name }: Route): string => {
  const subject = Object.keys(SUBJECTS).find((each) => SUBJECTS[each].test(name));
  if (subject === undefined) throw new Error(`no section of rest-page.ts takes the route ${name}`);
  return subject;
};

/** The console's files are left out, since their route exists only once the console is built. */
const routesOf = ({ paths }: OpenApiDocument): Route[] =>
  Object.entries(paths)
    .filter(([path]) => !path.startsWith('/assets/'))
    .flatMap(([path, item]) =>
      Object.entries(item).map(([method, operation]) => ({ ...operation, name: `${method.toUpperCase()} ${path}` })),
    );

const described = (name: string, { schema, description }: Described): Field => ({
  name,
  schema: { ...schema, description },
});

const parametersOf = ({ parameters = [] }: Route): Field[] =>
  parameters.map((each) => described(each.in === 'path' ? `{${each.name}}` : each.name, each));

const bodyOf = ({ requestBody }: Route): Field[] => membersOf(requestBody?.content[JSON_TYPE]?.schema ?? {});

const isAmong = (fields: readonly Field[], field: Field): boolean =>
  fields.some((each) => JSON.stringify(each) === JSON.stringify(field));

const distinct = (fields: readonly Field[]): Field[] => fields.filter((each, i) => !isAmong(fields.slice(0, i), each));

const namesOf = (fields: readonly Field[]): string => fields.map(({ name }) => code(name)).join(', ');

const parameterBlocks = (route: Route, shared: readonly Field[]): string[] => {
  const all = parametersOf(route);
  const others = all.filter((field) => isAmong(shared, field) && !field.name.startsWith('{'));
  const own = all.filter((field) => !isAmong(shared, field));
  return [
    fieldTable('parameter', own),
    others.length === 0 ? '' : `${linkTo('Shared parameters')}: ${namesOf(others)}.`,
  ];
};

const bodyBlocks = (route: Route, earlier: readonly Route[]): string[] => {
  const members = bodyOf(route);
  const sharedWith = (other: Route): Field[] => members.filter((member) => isAmong(bodyOf(other), member));
  const model = earlier.find((other) => sharedWith(other).length >= SHARED_MIN);
  const shared = model ? sharedWith(model) : [];
  const otherTypes = Object.entries(route.requestBody?.content ?? {}).filter(([type]) => type !== JSON_TYPE);
  return [
    fieldTable('body', members.filter((member) => !shared.includes(member)).flatMap(withInnerFields)),
    model ? `The body also takes ${namesOf(shared)}, as in ${linkTo(model.name)}.` : '',
    ...otherTypes.map(([type, { schema }]) =>
      type === '*/*' ? '' : `With the content type ${code(type)}: ${sentences(schema.description)}`,
    ),
  ];
};

const answerBlocks = ({ responses, summary }: Route): string[] => {
  const answers = Object.entries(responses).filter(
    ([status, { description }]) => status !== 'default' && description !== summary,
  );
  const jsonOf = ({ content }: Response): Schema => content?.[JSON_TYPE]?.schema ?? {};
  const lines = answers.map(([status, answer]) =>
    `- Answer **${status}**: ${sentences(answer.description)} ${linkedShapeOf(jsonOf(answer))}`.trim(),
  );
  return [lines.join('\n'), ...answers.map(([, answer]) => describedMembers(jsonOf(answer)))];
};

const headersOf = ({ responses }: Route): Field[] =>
  Object.values(responses).flatMap(({ headers = {} }) =>
    Object.entries(headers).map(([name, header]) => described(name, header)),
  );

const ERRORS = `An error is a ${linkTo('Problem object', 'Problem')}. Match on its \`code\`, which is stable. A failed write has the status 504 whenever its outcome is
\`unknown\`, and 503 in place of 504 if it is \`rejected\`. Where a retry may succeed, a 429 or 503 has \`Retry-After\`. The table also has the codes that only
the TypeScript client, the other protocols or the start of a node give.`;

const errorTable = (): string =>
  table(
    ['status', 'code', 'meaning', 'a retry may succeed'],
    Object.entries(ERROR_CODES)
      .toSorted(([, a], [, b]) => a.status - b.status)
      .map(([name, { status, summary, retriable }]) => [
        String(status),
        code(name),
        prose(summary),
        retriable ? 'yes' : '',
      ]),
  );

const pageOf = (document: OpenApiDocument, nestTcp: string): string => {
  const routes = routesOf(document);
  const uses = routes.flatMap(parametersOf);
  const shared = distinct(uses).filter((field) => uses.filter((use) => isAmong([use], field)).length >= SHARED_MIN);
  const routeSection = (route: Route): string =>
    blocks(
      `### ${route.name}`,
      sentences(route.summary),
      prose(route.description),
      ...parameterBlocks(route, shared),
      ...bodyBlocks(route, routes.slice(0, routes.indexOf(route))),
      ...answerBlocks(route),
    );
  const subjects = Object.keys(SUBJECTS).map((subject) => {
    const own = routes.filter((route) => subjectOf(route) === subject);
    return [subject, blocks(own.map(({ name }) => `- ${linkTo(name)}`).join('\n'), ...own.map(routeSection))];
  });
  const objects = Object.entries(document.components.schemas).map(([name, schema]) =>
    blocks(`### ${name} object`, linkedShapeOf(schema), describedMembers(schema)),
  );
  const sections = [
    ...subjects,
    [
      'Shared parameters',
      blocks(
        'A name in braces is a part of the path, a capitalized name is a header, and all others go into the query.',
        fieldTable('parameter', shared),
      ),
    ],
    ['Response headers', fieldTable('header', distinct(routes.flatMap(headersOf)))],
    ['Objects', blocks('A member with `?` may be absent.', ...objects)],
    ['Nest TCP', nestTcp],
    ['Errors', blocks(ERRORS, errorTable())],
  ];
  return `${blocks(
    '# REST routes',
    GENERATED,
    '[REST](../rest.md) shows how to use these routes. A node serves the same descriptions at `/docs` and `/openapi.json`.',
    sections.map(([title]) => linkTo(title)).join(' · '),
    prose(document.info.description),
    ...sections.map(([title, text]) => blocks(`## ${title}`, text)),
  )}\n`;
};

/** Returns docs/reference/rest.md, from the OpenAPI document and the Nest TCP patterns of a gateway in this process. */
export const restPage = async (): Promise<string> => {
  const { url, app, stop } = await startTestGateway();
  try {
    return pageOf((await (await fetch(`${url}/openapi.json`)).json()) as OpenApiDocument, nestTcpSection(app));
  } finally {
    await stop();
  }
};
