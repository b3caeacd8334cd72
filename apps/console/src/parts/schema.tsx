import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { RecordsCheck, TopicSchema, TopicSchemas } from '#api';
import { Problem, getJson, send } from '../api';
import { shapeOf, skeletonOf } from '../json-schema';
import { useLoaded } from '../loaded';
import { ErrorNotice } from './basics';

/** The time after the last keystroke at which a draft is checked. */
const TYPING_MS = 400;

const topicPath = (topic: string): string => `/v1/topics/${encodeURIComponent(topic)}`;

/** Returns the topic's schemas: none if it is not declared or they cannot be read, and null while they load. */
export const useSchemas = (topic: string | null): readonly TopicSchema[] | null => {
  const { data, problem } = useLoaded(`schemas of ${topic}`, async (signal) =>
    topic === null ? [] : (await getJson<TopicSchemas>(`${topicPath(topic)}/schemas`, signal)).data.schemas,
  );
  return data ?? (problem && []);
};

/** A topic of events takes no value without a type, so its entries cannot be written directly. */
export const hasEvents = (schemas: readonly TopicSchema[] | null): boolean => Boolean(schemas?.[0]?.type);

/** Returns the text with which a form's value begins. */
export const draftOf = (schema: TopicSchema | undefined): string =>
  schema === undefined ? '{"hello": "world"}' : schema.jsonSchema ? skeletonOf(schema.jsonSchema) : '{}';

export const Expected = ({ of: schema }: { of: TopicSchema | undefined }): JSX.Element | null =>
  schema?.jsonSchema ? (
    <details open class="expected">
      <summary>The schema expects</summary>
      <pre class="value" tabIndex={0} aria-label="Schema">
        {shapeOf(schema.jsonSchema)}
      </pre>
    </details>
  ) : null;

export interface SchemaCheck {
  /** Resolves to whether the body of an append may be sent. If not, `notice` says why. */
  passes(body: string): Promise<boolean>;
  readonly notice: JSX.Element | null;
}

/** Asks the node whether records fit the topic's schemas. `typed` is the body of a form that is being filled in, or null. */
export const useSchemaCheck = (topic: string, typed: string | null = null): SchemaCheck => {
  const [notice, setNotice] = useState<JSX.Element | null>(null);
  const newest = useRef(0);
  const timer = useRef<ReturnType<typeof setTimeout> | undefined>(undefined);
  const passes = async (body: string): Promise<boolean> => {
    clearTimeout(timer.current);
    const turn = ++newest.current;
    const show = (shown: JSX.Element | null): void => void (turn === newest.current && setNotice(shown));
    try {
      const path = `${topicPath(topic)}/records/check`;
      const { misfit } = await send<RecordsCheck>('POST', path, body, { 'content-type': 'application/json' });
      show(
        misfit && (
          <div class="notice bad" role="alert">
            <b>Does not fit the schema</b> {misfit.detail}
            {misfit.issues
              .filter(({ field, problem }) => field !== misfit.field || !misfit.detail.endsWith(problem))
              .map(({ field, problem }, i) => (
                <div key={i}>{field === null ? problem : `field ${field}: ${problem}`}</div>
              ))}
          </div>
        ),
      );
      return misfit === null;
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      // A proxy may lead to a node of an earlier release, which has neither this route nor schemas.
      if (error.code === 'not-found') return true;
      show(<ErrorNotice problem={new Problem(`Nothing was written: ${error.message}`, error.code, error.status)} />);
      return false;
    }
  };
  const first = useRef(typed);
  useEffect(() => {
    // A form that the user has not touched is not criticized.
    if (typed === first.current && newest.current === 0) return;
    newest.current++;
    if (typed === null) setNotice(null);
    else timer.current = setTimeout(() => void passes(typed), TYPING_MS);
    return () => clearTimeout(timer.current);
  }, [typed]);
  return { passes, notice };
};
