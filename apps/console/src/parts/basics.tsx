import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Cluster } from '#api';
import type { Problem } from '../api';
import type { Commands } from '../commands';
import { figureText } from '../display';
import { LEFT_OUT_CODE, distinctProblems } from '../left-out';
import { link } from '../route';

const COPIED_MS = 1500;
/** A browser would break a line after the hyphens of an option. The length is bounded, so that it fits a narrow screen. */
const OPTION = /(?<=\s)(--?[a-zA-Z][\w-]{0,23})/;
const ABORT_COMMAND = 'tideline transaction abort ';

export const Copy = ({
  text,
  label,
  children,
}: {
  text: string;
  /** The name for screen readers, where the text of the button is too short. */
  label?: string;
  children: ComponentChildren;
}): JSX.Element => {
  const [copied, setCopied] = useState(false);
  return (
    <button
      type="button"
      class="quiet"
      aria-label={copied ? undefined : label}
      onClick={() => {
        void navigator.clipboard.writeText(text).then(() => {
          setCopied(true);
          setTimeout(() => setCopied(false), COPIED_MS);
        });
      }}
    >
      {copied ? 'Copied' : children}
    </button>
  );
};

export const CopyAs = ({ of: { curl, tideline, typescript } }: { of: Commands }): JSX.Element => (
  <span class="copy-as">
    Copy as
    {Object.entries({ curl, tideline, TypeScript: typescript }).map(
      ([name, text]) =>
        text !== null && (
          <Copy key={name} text={text} label={`Copy as ${name}`}>
            {name}
          </Copy>
        ),
    )}
  </span>
);

/** Shows a command with a button that copies it. */
export const Command = ({ text, name = 'Command' }: { text: string; name?: string }): JSX.Element => (
  <div class="command">
    <pre tabIndex={0} aria-label={name}>
      {text.split(OPTION).map((part, i) => (i % 2 === 0 ? part : <span class="option">{part}</span>))}
    </pre>
    <Copy text={text}>Copy</Copy>
  </div>
);

const errorTitle = ({ outcome, code }: Problem): string => {
  if (outcome === 'unknown') return 'Unknown outcome';
  return code === 'forbidden' ? 'Not allowed' : 'Problem';
};

/** Shows an error, with its children as advice. */
export const ErrorNotice = ({
  problem,
  children,
}: {
  problem: Problem | null;
  children?: ComponentChildren;
}): JSX.Element | null =>
  problem && (
    <div class="notice bad" role="alert">
      <b>{errorTitle(problem)}</b> <code>{problem.code}</code>: {problem.message}
      {children}
    </div>
  );

/** Lists the problems of the cluster. */
export const Problems = ({ of: problems }: { of: Cluster['problems'] }): JSX.Element => (
  <>
    {distinctProblems(problems).map(({ code, detail, isWarning, help }) => {
      // The link is relative to the page, which a proxy may serve below a prefix.
      const name =
        help === undefined ? (
          <code>{code}</code>
        ) : (
          <a href={`.${help}`} title="Cause and remedy">
            <code>{code}</code>
          </a>
        );
      if (code === LEFT_OUT_CODE)
        return (
          <p class="notice bad" key={code}>
            <b>Problem</b> {name}: Views lack what their code has failed on.{' '}
            <a href={link(['projections'])}>Computed views</a> lists each skipped event and left-out row.
          </p>
        );
      // The command has a user's text, whose spaces a paragraph would collapse.
      const at = code === 'transaction-open' ? detail.indexOf(ABORT_COMMAND) : -1;
      return at < 0 ? (
        <p class={`notice ${isWarning ? 'busy' : 'bad'}`} key={detail}>
          <b>{isWarning ? 'Warning' : 'Problem'}</b> {name}: {detail}
        </p>
      ) : (
        <div class="notice bad" key={detail}>
          <b>Problem</b> {name}: {detail.slice(0, at)}
          <Command text={detail.slice(at)} name="Command that aborts the transaction" />
        </div>
      );
    })}
  </>
);

/** Shows a state as a coloured word. */
export const State = ({ is, children }: { is: 'good' | 'busy' | 'bad'; children: ComponentChildren }): JSX.Element => (
  <span class={`state ${is}`}>{children}</span>
);

/** Draws the values of the last minutes, the newest on the right. */
export const Sparkline = ({ values }: { values: readonly number[] }): JSX.Element => {
  const top = Math.max(1, ...values);
  const first = 60 - values.length;
  const points = values.map((value, i) => `${first + i},${15 - (value / top) * 14}`).join(' ');
  return (
    <svg class="spark" viewBox="0 0 60 16" preserveAspectRatio="none" aria-hidden="true">
      <polygon points={`${first},16 ${points} 59,16`} />
      <polyline points={points} />
    </svg>
  );
};

/** Shows the newest of a series' values beside their sparkline. */
export const Trend = ({ values }: { values: readonly number[] }): JSX.Element => (
  <>
    {values.length === 0 ? '–' : figureText(values.at(-1)!)} <Sparkline values={values} />
  </>
);

/** Shows a native dialog, which closes on Escape and restores the focus. */
export const Dialog = ({
  title,
  onClose,
  children,
}: {
  title: string;
  onClose: () => void;
  children: ComponentChildren;
}): JSX.Element => {
  const element = useRef<HTMLDialogElement>(null);
  // An ordinary effect runs a frame later, and the keys typed until then would be lost.
  useLayoutEffect(() => element.current?.showModal(), []);
  return (
    <dialog ref={element} onClose={onClose} aria-label={title}>
      <header>
        <h2>{title}</h2>
        <button type="button" class="quiet" aria-label="Close" onClick={() => element.current?.close()}>
          ✕
        </button>
      </header>
      {children}
    </dialog>
  );
};

/** Asks the user to confirm an action. */
export const Confirm = ({
  title,
  yes,
  onYes,
  onClose,
  children,
}: {
  title: string;
  /** The text of the button that confirms. */
  yes: string;
  onYes: () => void;
  onClose: () => void;
  children: ComponentChildren;
}): JSX.Element => (
  <Dialog title={title} onClose={onClose}>
    {children}
    <p class="actions">
      <button type="button" class="danger" onClick={onYes}>
        {yes}
      </button>
      <button type="button" class="quiet" autofocus onClick={onClose}>
        Cancel
      </button>
    </p>
  </Dialog>
);

export const Facts = ({ of }: { of: readonly (readonly [string, ComponentChildren] | null)[] }): JSX.Element => (
  <dl>
    {of
      .filter((fact) => fact !== null)
      .map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
  </dl>
);

/** A column's title. Titles of numbers are aligned to the right, and unseen titles are only for screen readers. */
type Column = string | { readonly number: string } | { readonly unseen: string };

const titleCell = (column: Column): JSX.Element => {
  if (typeof column === 'string') return <th>{column}</th>;
  if ('number' in column) return <th class="number">{column.number}</th>;
  return (
    <th>
      <span class="unseen">{column.unseen}</span>
    </th>
  );
};

/** A table that scrolls sideways, also by keyboard. Its children are the rows. */
export const Table = ({
  label,
  columns,
  children,
}: {
  label: string;
  columns: readonly Column[];
  children: ComponentChildren;
}): JSX.Element => (
  <div class="scroll" tabIndex={0} role="region" aria-label={label}>
    <table>
      <thead>
        <tr>{columns.map(titleCell)}</tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  </div>
);
