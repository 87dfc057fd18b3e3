// Canonical MessagePack, read and written by type.
//
// A type has `read(input)` and `write(value)`. Integers are BigInts. Byte strings are lower-case
// hexadecimal strings, so `===`, `<` and `+` compare, order and join them, and a Map can index them.

export class Malformed extends Error {}

export function expect(condition, problem) {
  if (!condition) throw new Malformed(problem);
}

/** The result of `read`, or undefined if its input is malformed. */
export function unlessMalformed(read) {
  try {
    return read();
  } catch (error) {
    if (error instanceof Malformed) return undefined;
    throw error;
  }
}

export const hex = (data) => Buffer.from(data).toString("hex");
export const unhex = (digits) => Buffer.from(digits, "hex");
export const isAscending = (values) => values.every((value, i) => i === 0 || values[i - 1] < value);
export const bigEndian = (number, size) => number.toString(16).padStart(2 * size, "0");

export function decode(type, data) {
  const input = { data, offset: 0 };
  const value = type.read(input);
  expect(input.offset === data.length, "bytes follow the value");
  return value;
}

function take(input, size) {
  const start = input.offset;
  input.offset += 2 * Number(size);
  expect(input.offset <= input.data.length, "a value is truncated");
  return input.data.slice(start, input.offset);
}

// A value starts with a head, which holds an integer or a length. A number below `inline` is added
// to the tag `base`. A larger one follows a tag in `sizes`, in that many bytes.
const UINT = { name: "an unsigned integer", base: 0n, inline: 128n, sizes: { cc: 1, cd: 2, ce: 4, cf: 8 } };
const TEXT = { name: "a string", base: 0xa0n, inline: 32n, sizes: { d9: 1, da: 2, db: 4 } };
const BYTES = { name: "a byte string", base: 0n, inline: 0n, sizes: { c4: 1, c5: 2, c6: 4 } };
const ARRAY = { name: "an array", base: 0x90n, inline: 16n, sizes: { dc: 2, dd: 4 } };

function writeHead(family, number) {
  if (number < family.inline) return bigEndian(family.base + BigInt(number), 1);
  const [tag, size] = Object.entries(family.sizes).find(([, size]) => number < 256 ** size);
  return tag + bigEndian(number, size);
}

function readHead(input, family, min, max) {
  const tag = take(input, 1);
  const digits = take(input, family.sizes[tag] ?? 0);
  const number = digits ? BigInt(`0x${digits}`) : BigInt(`0x${tag}`) - family.base;
  expect(number >= 0 && writeHead(family, number) === tag + digits, `expected ${family.name} in its shortest form`);
  expect(min <= number && number <= max, `${family.name} is outside the bounds ${min}..${max}`);
  return number;
}

export const uint = (min = 0, max = Infinity) => ({
  read: (input) => readHead(input, UINT, min, max),
  write: (value) => writeHead(UINT, value),
});

export const bytes = (min, max = min) => ({
  read: (input) => take(input, readHead(input, BYTES, min, max)),
  write: (value) => writeHead(BYTES, value.length / 2) + value,
});

export const text = (max) => ({
  read(input) {
    const data = take(input, readHead(input, TEXT, 0, max));
    const value = unhex(data).toString();
    expect(hex(value) === data, "a string is not UTF-8");
    return value;
  },
  write: (value) => writeHead(TEXT, Buffer.byteLength(value)) + hex(value),
});

export const array = (item, max) => ({
  read: (input) => Array.from({ length: Number(readHead(input, ARRAY, 0, max)) }, () => item.read(input)),
  write: (values) => writeHead(ARRAY, values.length) + values.map(item.write).join(""),
});

export function structure(layout) {
  const fields = Object.entries(layout);
  return {
    read(input) {
      readHead(input, ARRAY, fields.length, fields.length);
      return Object.fromEntries(fields.map(([name, type]) => [name, type.read(input)]));
    },
    write: (value) => writeHead(ARRAY, fields.length) + fields.map(([name, type]) => type.write(value[name])).join(""),
  };
}

export function record(label, version, maxSize, layout) {
  const { read, write } = structure({ label: text(64), version: uint(), ...layout });
  return { label, version: BigInt(version), maxSize, read, write: (fields) => write({ ...fields, label, version }) };
}

/** Decodes `body` with the one of `types` that has its label and version. */
export function decodeRecord(types, body) {
  const input = { data: body, offset: 0 };
  readHead(input, ARRAY, 2, Infinity);
  const label = text(64).read(input);
  const version = uint().read(input);
  const type = types.find((type) => type.label === label && type.version === version);
  expect(type, `unknown record '${label}', version ${version}`);
  expect(body.length / 2 <= type.maxSize, `a '${label}' record is too large`);
  return decode(type, body);
}
