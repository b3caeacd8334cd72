import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { DeletionPreview, DependentRows } from '#api';
import { Problem, getJson, keyPath, request } from '../api';
import { keyText, plainKey } from '../bytes';
import { views } from '../cluster-state';
import { countOf } from '../counts';
import { childFilterOf } from '../relations';
import { link } from '../route';
import { Confirm, Dialog, ErrorNotice } from './basics';
import type { Attempt, Write } from './write';

/** The most writes of one transaction, of which the entry's own deletion is one. */
const WRITES_MAX = 4096;

interface Question {
  /** The entry's key, in base64url. */
  readonly key: string;
  /** The rows that the deletion reaches, or the reason why they are not known. */
  readonly preview: DeletionPreview | Problem;
  /** Whether the rows are too many for one transaction. */
  readonly needsSteps: boolean;
}

const isBeyondTransaction = ({ dependents, complete }: DeletionPreview): boolean =>
  !complete || dependents.reduce((sum, { rows }) => sum + (rows ?? 1), 1) > WRITES_MAX;

const Rows = ({
  of: { topic, field, rows },
  view,
  question: { key, preview },
}: {
  of: DependentRows;
  view: string;
  question: Question & { readonly preview: DeletionPreview };
}): JSX.Element => {
  if (topic === null || field === null || rows === null) return <li>rows that you may not read</li>;
  const text = `${preview.complete ? '' : 'at least '}${countOf(rows, 'row')} of ${topic}`;
  const children = views.value?.find((each) => each.view === view)?.constraints?.referencedBy ?? [];
  // The rows of a deeper level name other keys than this one, so no filter finds them.
  const isDirect = topic !== view && children.some((child) => child.topic === topic && child.field === field);
  return (
    <li>
      <b>
        {isDirect ? <a href={link(['views', topic], { q: childFilterOf({ field }, plainKey(key)!) })}>{text}</a> : text}
      </b>
      , by the field {field}
    </li>
  );
};

const DeletionDialog = ({
  view,
  question,
  onAnswer,
}: {
  view: string;
  question: Question;
  onAnswer: (isConfirmed: boolean) => void;
}): JSX.Element => {
  const { key, preview, needsSteps } = question;
  const name = `${keyText(key)} in ${view}`;
  const dependents = preview instanceof Problem ? [] : preview.dependents;
  const listOf = (action: DependentRows['onDelete'], lead: string): JSX.Element | null => {
    const all = dependents.filter(({ onDelete }) => onDelete === action);
    return all.length === 0 || preview instanceof Problem ? null : (
      <>
        <p>{lead}</p>
        <ul class="dependents">
          {all.map((rows) => (
            <Rows key={`${rows.topic} ${rows.field}`} of={rows} view={view} question={{ ...question, preview }} />
          ))}
        </ul>
      </>
    );
  };
  const refusing = listOf('refuse', "These rows stand in the way, since their field has onDelete: 'refuse':");
  if (refusing !== null)
    return (
      <Dialog title={`Cannot delete ${name}`} onClose={() => onAnswer(false)}>
        {refusing}
        <p>Delete or change them first. Nothing was deleted.</p>
      </Dialog>
    );
  return (
    <Confirm
      title={`Delete ${name}?`}
      yes={needsSteps ? 'Delete in steps' : preview instanceof Problem ? 'Delete anyway' : 'Delete for good'}
      onYes={() => onAnswer(true)}
      onClose={() => onAnswer(false)}
    >
      {preview instanceof Problem ? (
        <ErrorNotice problem={preview}>
          <p>So it is not known which other rows would be deleted or changed with this entry.</p>
        </ErrorNotice>
      ) : (
        <>
          {listOf('delete', 'These rows are deleted with it:')}
          {listOf('null', 'These rows stay, and their field is set to null:')}
          {!preview.complete && <p>The node has stopped counting, so there are more rows, perhaps of other topics.</p>}
          {preview.complete && dependents.length === 0 && <p>No row names this entry now.</p>}
          <p class="muted">The deletion also reaches the rows that are written until you confirm it.</p>
        </>
      )}
      {needsSteps && (
        <p class="notice busy">
          <b>Too many for one transaction</b> The node deletes them in steps with <code>deleteMany</code>, and the entry
          last, even if it has changed meanwhile. Readers see each step. After a failure, delete the entry again.
        </p>
      )}
    </Confirm>
  );
};

export interface Deletion {
  /** Runs a write that deletes this key, once the user has agreed to what that does to other rows. Resolves to whether the key was deleted. */
  run(key: string, what: string, attempt: Attempt): Promise<boolean>;
  /** The question, or a note on a step that takes long. */
  readonly notice: JSX.Element | null;
}

/** Asks before a deletion that may reach other rows. Each way in which the console can delete an entry goes through it. */
export const useDeletion = (view: string, write: Write): Deletion => {
  const [notice, setNotice] = useState<JSX.Element | null>(null);
  const isRunning = useRef(false);
  const showing = async <T,>(shown: JSX.Element, work: Promise<T>): Promise<T> => {
    setNotice(shown);
    return work.finally(() => setNotice(null));
  };
  const note = (text: string): JSX.Element => (
    <p class="muted late" role="status">
      {text}
    </p>
  );
  const ask = (question: Question): Promise<boolean> =>
    new Promise<boolean>((answer) =>
      setNotice(<DeletionDialog view={view} question={question} onAnswer={answer} />),
    ).finally(() => setNotice(null));
  const previewOf = (key: string): Promise<Question['preview']> =>
    getJson<DeletionPreview>(keyPath(view, key, '/dependents')).then(
      ({ data }) => data,
      (error: unknown) => (error instanceof Problem ? error : new Problem(String(error), 'internal', 0)),
    );
  const deleteInSteps = async (key: string): Promise<null> => {
    const sent = request(`/v1/views/${encodeURIComponent(view)}/delete-many`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ where: { $key: plainKey(key) } }),
      // The answer comes after the last step, however long that takes.
      signal: null,
    });
    await showing(note('Deleting in steps…'), sent);
    return null;
  };
  const run: Deletion['run'] = async (key, what, attempt) => {
    const preview = await showing(note('Counting the rows that belong to it…'), previewOf(key));
    const { referencedBy = [], isFollowed } = views.value?.find((each) => each.view === view)?.constraints ?? {};
    // A parent without rows may gain some before its deletion arrives, so the user is asked for every parent.
    const isParent = referencedBy.length > 0 && !isFollowed;
    const isAlone = !isParent && !(preview instanceof Problem) && preview.complete && preview.dependents.length === 0;
    let needsSteps = !(preview instanceof Problem) && isBeyondTransaction(preview);
    if (!needsSteps) {
      if (!isAlone && !(await ask({ key, preview, needsSteps }))) return false;
      // Only the node knows the number of the rows that the user may not read.
      const noteSize = (error: unknown): never => {
        needsSteps = !isAlone && error instanceof Problem && error.code === 'request-too-large';
        throw error;
      };
      if (await write.run(what, (idempotencyKey) => attempt(idempotencyKey).catch(noteSize))) return true;
    }
    return (
      needsSteps && (await ask({ key, preview, needsSteps })) && write.run('deleted in steps', () => deleteInSteps(key))
    );
  };
  return {
    notice,
    run: async (...asked) => {
      if (isRunning.current) return false;
      isRunning.current = true;
      return run(...asked).finally(() => (isRunning.current = false));
    },
  };
};
