// Names and values are bytes. show turns them into a line of text, and read turns that text back into the same bytes.
//
// The node sends bytes as a string if they are UTF-8, and otherwise as { b64 }. In the text, these stand for bytes:
//
//	\xff  \n  \u202e  \u{e0001}     what is invisible, or is not UTF-8
//	\\  \*  \?  \[  \]              the character itself, also in a pattern
//	""                              no bytes at all
//
// Any other backslash stands for itself, so App\Models\Post is written as it is.

const escape = String.raw`\\(?:x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|u\{[0-9a-fA-F]{5,6}\}|[n\\*?[\]])`;
const startsWithEscape = new RegExp(`^${escape}`), tokens = new RegExp(`${escape}|[^]`, 'gu');
const encoder = new TextEncoder(), decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

// invisible matches the characters that cannot be seen, or that change the direction of the text.
export const invisible = /[\p{C}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]|(?! )\p{Zs}/u;

export const bytesOf = text => typeof text === 'string' ? encoder.encode(text) : Uint8Array.from(atob(text.b64), c => c.charCodeAt(0));

// textOf is the inverse of bytesOf.
export function textOf(bytes) {
	try {
		return decoder.decode(Uint8Array.from(bytes));
	} catch {
		return { b64: btoa(Array.from(bytes, b => String.fromCharCode(b)).join('')) };
	}
}

const hex = (n, digits) => n.toString(16).padStart(digits, '0');
export const escapedByte = b => `\\x${hex(b, 2)}`;

// escaped returns the escape of a character.
export function escaped(c) {
	const code = c.codePointAt(0);
	return c === '\n' ? '\\n' : code < 128 ? escapedByte(code) : code > 0xffff ? `\\u{${hex(code, 5)}}` : `\\u${hex(code, 4)}`;
}

// show returns the text for some bytes. With inPattern, the text matches only those bytes when it is part of a pattern.
export function show(text, inPattern = false) {
	if (text === '') return '""';
	if (text === '""') return '\\x22"';
	const parts = typeof text === 'string' ? Array.from(text, c => invisible.test(c) ? escaped(c) : c)
		: Array.from(bytesOf(text), b => b >= 32 && b < 127 ? String.fromCharCode(b) : escapedByte(b));
	for (let i = parts.length - 1; i >= 0; i--) { // backward, since a backslash depends on what is shown after it
		if (parts[i] === ' ' && (i === 0 || i === parts.length - 1)) parts[i] = '\\x20';
		else if (inPattern && /^[*?[]$/.test(parts[i])) parts[i] = `\\${parts[i]}`;
		else if (parts[i] === '\\' && startsWithEscape.test(parts.slice(i, i + 10).join(''))) parts[i] = '\\\\';
	}
	return parts.join('');
}

// bytesOfToken returns the bytes of a character or an escape.
function bytesOfToken(token) {
	if (token[0] !== '\\' || token.length === 1) return encoder.encode(token);
	if (token.length === 2) return encoder.encode(token === '\\n' ? '\n' : token[1]);
	const code = parseInt(token.slice(2).replace('{', ''), 16);
	return token[1] === 'x' ? [code] : encoder.encode(code > 0x10ffff ? token : String.fromCodePoint(code));
}

const tokensOf = shown => shown === '""' ? [] : shown.match(tokens) ?? [];

// read is the inverse of show.
export const read = shown => textOf(tokensOf(shown).flatMap(token => [...bytesOfToken(token)]));

// isPrefix reports whether what the user has typed asks only for the beginning of a name.
export const isPrefix = shown => tokensOf(shown).every((token, i, all) => !'*?['.includes(token) || token === '*' && i === all.length - 1);

// pattern returns the pattern for SCAN of what the user has typed. Text without wildcards is a prefix.
export function pattern(shown) {
	const list = tokensOf(shown), special = encoder.encode('*?[]\\');
	const bytes = list.flatMap(token => [...bytesOfToken(token)].flatMap(b => token[0] === '\\' && special.includes(b) ? [92, b] : b));
	return textOf(list.some(token => '*?['.includes(token)) ? bytes : [...bytes, 42]);
}
