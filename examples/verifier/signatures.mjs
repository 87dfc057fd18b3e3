// Ed25519 and P-256 through Node's OpenSSL, with the checks that OpenSSL leaves out.

import { ECDH, verify } from "node:crypto";
import { hex, unhex } from "./encoding.mjs";

const ED25519 = 1n;
const ED25519_DER_PREFIX = "302a300506032b6570032100";
const ED25519_IDENTITY = "01".padEnd(64, "0");
const ED25519_ORDER = 2n ** 252n + 27742317777372353535851937790883648493n;
const ED25519_PRIME = 2n ** 255n - 19n;
const P256_DER_PREFIX = "3039301306072a8648ce3d020106082a8648ce3d030107032200";
const P256_ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

/** Whether `signature` signs `digest` under `label`. The key must be sound. */
export function isSigned(key, label, digest, signature) {
  if (!/^[0-9a-f]{128}$/.test(signature)) return false;
  const message = unhex(hex(`hive/signature/1\0${label}\0`) + digest);
  const check = (hash, prefix) => {
    const options = { key: unhex(prefix + key.octets), format: "der", type: "spki", dsaEncoding: "ieee-p1363" };
    return verify(hash, message, options, unhex(signature));
  };
  // With a sound key, the identity is the only R of small order that can satisfy the equation.
  if (key.algorithm === ED25519) return !signature.startsWith(ED25519_IDENTITY) && check(null, ED25519_DER_PREFIX);
  return BigInt(`0x${signature.slice(64)}`) <= P256_ORDER / 2n && check("sha256", P256_DER_PREFIX);
}

export const isSound = ({ algorithm, octets }) => (algorithm === ED25519 ? isSoundEd25519(octets) : isSoundP256(octets));

function isSoundP256(octets) {
  try {
    return ECDH.convertKey(octets, "prime256v1", "hex", "hex", "compressed") === octets;
  } catch (error) {
    if (error.code === "ERR_CRYPTO_OPERATION_FAILED") return false;
    throw error;
  }
}

// Multiplies the point by the group's order, which gives the identity (z = 0) only in the subgroup.
// This is a Montgomery ladder on u = (1 + y) / (1 - y). A y that is not on the curve maps to the
// twist, which has no point of that order. The range of y excludes the points of order 1 and 2.
function isSoundEd25519(octets) {
  const y = BigInt.asUintN(255, BigInt(`0x${hex(unhex(octets).reverse())}`));
  if (octets.length !== 64 || y <= 1n || y >= ED25519_PRIME - 1n) return false;
  const point = (x, z) => ({ x: x % ED25519_PRIME, z: z % ED25519_PRIME });
  const base = point(1n + y, 1n - y);
  const double = ({ x, z }) => point((x * x - z * z) ** 2n, 4n * x * z * (x * x + 486662n * x * z + z * z));
  const add = (a, b) => point(base.z * (a.x * b.x - a.z * b.z) ** 2n, base.x * (a.x * b.z - a.z * b.x) ** 2n);
  let [low, high] = [point(1n, 0n), base];
  for (const bit of ED25519_ORDER.toString(2)) {
    [low, high] = bit === "1" ? [add(low, high), double(high)] : [double(low), add(low, high)];
  }
  return low.z === 0n;
}
