import { isUtf8 } from 'node:buffer';
import { CONTENT_TYPE_HEADER, isJsonType } from '#kernel';
import { decodeOp, type Op } from './op-v1.js';
import type { LogRecord, RecordHeader } from './record-batch-v1.js';

/*
 * Records as JSON text, as REST and the command line show them. The text is built by hand, so that a JSON value passes through unchanged.
 *
 *     "key": string | null, or "keyBase64"
 *     "value": JSON | string | null, or "valueBase64"                  both where the content type would mislead an importer
 *     "op": {"name": string, "args": [string | {"base64": string}]}    the record's command, if any; "opBase64" has its bytes
 */

/** Returns whether the text may be embedded in an answer as JSON. It is a parameter because the gateway owns the depth limit. */
export interface JsonCheck {
  (text: string): boolean;
  /** True for a declared topic, whose values are JSON whatever their content type. */
  readonly isDeclared?: boolean;
}

export const bytesMember = (name: string, bytes: Buffer): string =>
  isUtf8(bytes) ? `"${name}":${JSON.stringify(bytes.toString())}` : `"${name}Base64":"${bytes.toString('base64')}"`;

/** Removes line ends, which would end a line of a stream. In JSON text they can only occur outside strings. */
const oneLine = (text: string): string => (/[\r\n]/.test(text) ? text.replace(/[\r\n]+/g, ' ') : text);

/** Returns null if the value is not JSON, whatever its content type says. */
const jsonMember = (value: Buffer, contentType: string | null, isJson: JsonCheck): string | null => {
  if (!(isJson.isDeclared || isJsonType(contentType)) || value.length === 0 || !isUtf8(value)) return null;
  const text = value.toString();
  return isJson(text) ? `"value":${oneLine(text)}` : null;
};

export const valueMember = (value: Buffer, contentType: string | null, isJson: JsonCheck): string =>
  jsonMember(value, contentType, isJson) ?? bytesMember('value', value);

/** An importer tells text from a JSON string by the content type, and takes null for a deletion. Where that is wrong, `valueBase64` is added. */
const recordValueMember = (value: Buffer, contentType: string | null, isJson: JsonCheck): string => {
  const json = jsonMember(value, contentType, isJson);
  const isAmbiguous = isJsonType(contentType)
    ? json === null && isUtf8(value)
    : json !== null && /^"value":\s*["n]/.test(json);
  return (json ?? bytesMember('value', value)) + (isAmbiguous ? `,"valueBase64":"${value.toString('base64')}"` : '');
};

const textOrBase64 = (value: Uint8Array): string => {
  const bytes = value as Buffer;
  return isUtf8(bytes) ? JSON.stringify(bytes.toString()) : `{"base64":"${bytes.toString('base64')}"}`;
};

const headersMember = (headers: readonly RecordHeader[]): string => {
  const byName = new Map<string, string[]>();
  for (const { name, value } of headers) {
    const values = byName.get(name);
    if (values) values.push(textOrBase64(value));
    else byName.set(name, [textOrBase64(value)]);
  }
  let text = '';
  for (const [name, values] of byName) {
    text += `${text === '' ? '' : ','}${JSON.stringify(name)}:${values.length === 1 ? values[0] : `[${values.join(',')}]`}`;
  }
  return `"headers":{${text}}`;
};

const contentTypeOf = (headers: readonly RecordHeader[]): string | null => {
  for (const { name, value } of headers)
    if (name.toLowerCase() === CONTENT_TYPE_HEADER) return (value as Buffer).toString();
  return null;
};

const opMember = (op: Buffer): string => {
  let decoded: Op;
  try {
    decoded = decodeOp(op);
  } catch {
    return '';
  }
  return `,"op":{"name":${JSON.stringify(decoded.name)},"args":[${decoded.args.map(textOrBase64).join(',')}]}`;
};

/** A record of a log as JSON text. */
export const recordToJson = (record: LogRecord, partition: number, isJson: JsonCheck): string => {
  let text = `{"partition":${partition},"offset":${record.offset},"timestamp":${record.timestamp},"logTime":${record.logTime}`;
  text += record.key === null ? ',"key":null' : `,${bytesMember('key', record.key)}`;
  text +=
    record.value === null
      ? ',"value":null'
      : `,${recordValueMember(record.value, contentTypeOf(record.headers), isJson)}`;
  if (record.headers.length > 0) text += `,${headersMember(record.headers)}`;
  if (record.ttlMs !== undefined) text += `,"ttlMs":${record.ttlMs}`;
  if (record.type !== undefined) text += `,"type":${JSON.stringify(record.type)}`;
  if (record.op !== undefined) text += `${opMember(record.op)},"opBase64":"${record.op.toString('base64')}"`;
  if (record.outcome !== undefined) text += `,"outcome":"${record.outcome}"`;
  return `${text}}`;
};
