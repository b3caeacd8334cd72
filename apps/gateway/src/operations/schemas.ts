import { ISSUES_MAX, RecordsCheck, TopicSchemas } from '#api';
import { isTidelineError } from '#kernel';
import { checkWrite, misfitsOfValue, withinSchemas, type Misfit } from '#views';
import { json } from '../json/answer-schemas.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { describedConstraints } from '../service/described-constraints.js';
import { jsonSchemasOf } from '../service/json-schemas.js';
import { EXCEPTIONS } from '../service/writes/admission.js';
import { operation } from './operation.js';

/** Operations that describe the schemas of declared topics, and try records against them. */
export const schemaOperations = ({ declared, topics, admission }: ProtocolServices) => [
  operation({
    id: 'getTopicSchemas',
    route: 'GET /v1/topics/:topic/schemas',
    summary: "Returns the schemas of a declared topic's values or events, and its constraints, as this node has them",
    answers: {
      200: json('The schemas; none for a topic that is not declared', TopicSchemas),
    },
    run: async ({ topic }, { user }) => {
      user.know(topic);
      await topics.topic(topic);
      const schemas = jsonSchemasOf(declared.byName.get(topic));
      const described = describedConstraints(declared.constrained.get(topic), user);
      return { json: { schemas, constraints: described } satisfies TopicSchemas };
    },
  }),
  operation({
    id: 'checkRecords',
    route: 'POST /v1/topics/:topic/records/check',
    summary: "Checks records against a declared topic's schemas, also with check: 'client', and appends nothing",
    takes: ['records'],
    answers: {
      200: json('Whether the topic is declared, and the first record that does not fit', RecordsCheck),
    },
    run: async ({ topic, records }, { user }) => {
      user.allowSome('write', topic);
      admission.allow(user, topic, records, EXCEPTIONS.trial);
      await topics.topic(topic);
      const found = declared.byName.get(topic);
      if (found === undefined) return { json: { checked: false, misfit: null } satisfies RecordsCheck };
      for (const [index, record] of records.entries()) {
        try {
          withinSchemas(found, record, () => checkWrite(found, record));
        } catch (error) {
          if (!isTidelineError(error, 'invalid-value')) throw error;
          const { type = null, value } = record;
          const listed = (): Misfit[] => misfitsOfValue(found, type, Buffer.from(value!), ISSUES_MAX);
          const issues = value && error.details['isStopped'] !== true ? withinSchemas(found, record, listed) : [];
          const misfit = { index, field: error.details['field'] as string | null, detail: error.message, issues };
          return { json: { checked: true, misfit } satisfies RecordsCheck };
        }
      }
      return { json: { checked: true, misfit: null } satisfies RecordsCheck };
    },
  }),
];
