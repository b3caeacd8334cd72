/** Postgres allows 16,383 digits behind the point. A larger scale would only make a huge text. */
const SCALE_MAX = 16_383;

/**
 * Returns the digits of a decimal as Avro, Kafka Connect and Confluent's Protobuf store it: a big-endian integer in two's complement,
 * divided by 10^scale. It is text, because a reader of JSON would round a number. @throws RangeError for an absurd scale
 */
export const decimalText = (unscaled: Buffer, scale: number): string => {
  if (!Number.isInteger(scale) || Math.abs(scale) > SCALE_MAX) throw new RangeError(`a decimal of scale ${scale}`);
  const value = BigInt.asIntN(8 * unscaled.length, BigInt(`0x0${unscaled.toString('hex')}`));
  if (scale <= 0) return String(value * 10n ** BigInt(-scale));
  const digits = String(value < 0 ? -value : value).padStart(scale + 1, '0');
  return `${value < 0 ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
};

/** The name of Debezium's struct for a NUMERIC column without a fixed scale. */
export const VARIABLE_SCALE_DECIMAL = 'io.debezium.data.VariableScaleDecimal';

/** Returns the digits of a struct that has a decimal's `scale`, and its `value` in Base64. */
export const decimalOfStruct = (struct: unknown): string => {
  const { scale, value } = struct as { readonly scale: number; readonly value: string };
  return decimalText(Buffer.from(value, 'base64'), scale);
};
