// Charts, drawn for the width that they have. Their colours are classes, since the content security policy forbids styles in markup.
import { el, clock } from './dom.js';

const left = 34, top = 8, bottom = 16;

// chart creates a container for a drawing that is redrawn when the width changes.
export function chart(draw, label) {
	const container = el('div', { class: 'chart' });
	container.draw = () => {
		const width = container.clientWidth;
		if (width > 0) container.replaceChildren(el('svg', { width, height: draw.height, role: 'img', 'aria-label': label }, draw(width)));
	};
	return container;
}

export const drawAll = root => root.querySelectorAll('.chart').forEach(c => c.draw());

// nice is a round number that is not below n, and can be halved. Below 0.01, its label would not fit.
function nice(n) {
	const power = 10 ** Math.floor(Math.log10(Math.max(n, 0.01)));
	return [1, 2, 4, 6, 8, 10].map(f => f * power).find(f => f >= n * 0.999);
}

// axisLabel abbreviates only what would not fit: in a chart of megabytes, 2K looks like kilobytes.
const axisLabel = v => v < 10000 ? String(+v.toPrecision(2)) : v.toLocaleString('en', { notation: 'compact' });

function timeAxis(from, to, x, y, apart = 60) {
	const step = [60, 120, 300, 900, 3600, 7200].find(s => (x(from + s * 1000) - x(from)) > apart) * 1000 || 7200e3;
	const out = [];
	for (let t = Math.ceil(from / step) * step; t <= to; t += step) {
		if (x(t) < x(to) - 10) out.push(el('text', { x: x(t), y, 'text-anchor': 'middle' }, clock(t, t).slice(0, 5)));
	}
	return out;
}

function lostLines(lost, from, x, height, named) {
	return lost.filter(m => m.at > from).map((m, i) => {
		const before = x(m.at) > left + 70;
		return el('g', { class: 'lost' }, el('line', { x1: x(m.at), x2: x(m.at), y1: top, y2: height - bottom }),
			named && el('text', { x: x(m.at) + (before ? -4 : 4), y: top + 7 + 11 * i, 'text-anchor': before ? 'end' : 'start' }, `${m.name} silent`));
	});
}

const nameMax = 15, letterWidth = 7;

// short truncates a name that is too long for the end of a line. It keeps the part in which the names differ.
function short(name, all) {
	if (name.length <= nameMax) return name;
	let same = 0;
	while (same < name.length && all.every(other => other[same] === name[same])) same++;
	const end = Math.min(name.length, Math.max(nameMax - 2, same + 4)), start = end - (nameMax - 2);
	return `${start ? '…' : ''}${name.slice(start, end)}${end < name.length ? '…' : ''}`;
}

// lines draws a line for each node: [{name, colour, points: [[ms, value or null]]}], and a dashed one for a limit.
export function lines({ from, to, series, lost, named, limit }) {
	const label = s => short(s.name, series.map(other => other.name));
	const draw = width => {
		const right = width - 8 - letterWidth * Math.max(6, ...series.map(s => label(s).length)), low = draw.height - bottom;
		const values = series.flatMap(s => s.points.map(p => p[1] ?? 0));
		const highest = Math.max(...values, 0), near = limit && limit < 4 * highest; // a limit far above would flatten the lines
		const upper = nice((near ? Math.max(limit, highest) : highest) || 1);
		const x = t => left + (right - left) * (t - from) / (to - from), y = v => low - (low - top) * v / upper;
		const out = [0, upper / 2, upper].map(v => el('g', { class: 'grid' }, el('line', { x1: left, x2: right, y1: y(v), y2: y(v) }),
			el('text', { x: left - 4, y: y(v) + 3.5, 'text-anchor': 'end' }, axisLabel(v))));
		out.push(...timeAxis(from, to, x, draw.height - 3), ...lostLines(lost, from, x, draw.height, named));
		if (limit && limit <= upper) out.push(el('g', { class: 'lost' }, el('line', { x1: left, x2: right, y1: y(limit), y2: y(limit) }), el('text', { x: left + 4, y: y(limit) - 3 }, 'limit')));
		const ends = [];
		for (const s of series) {
			let path = '', pen = 'M', last = null;
			for (const [t, v] of s.points) {
				if (v === null || t < from) { pen = 'M'; continue; }
				path += `${pen}${x(t).toFixed(1)} ${y(v).toFixed(1)}`;
				[pen, last] = ['L', v];
			}
			if (path) out.push(el('path', { d: path, class: `line c${s.colour}` }));
			if (last !== null && !s.ended) ends.push({ s, at: y(last) });
		}
		ends.sort((a, b) => a.at - b.at);
		let free = 0;
		for (const end of ends) free = (end.y = Math.max(end.at + 3.5, free)) + 11;
		const over = Math.max(0, free - 11 - low - 3.5); // names that would fall below the chart
		for (const { s, y } of ends) out.push(el('text', { x: right + 5, y: y - over, class: `name c${s.colour}` }, label(s)));
		return out;
	};
	draw.height = 100;
	return draw;
}

// dots draws one for each command, by time and by how long it took: [{at, us, colour}].
export function dots({ from, to, list, lost }) {
	const draw = width => {
		const low = draw.height - bottom - 2, right = width - 8;
		const powers = list.map(d => Math.log10(Math.max(d.us, 1)));
		const lower = Math.floor(Math.min(...powers, 4)), upper = Math.max(lower + 2, Math.ceil(Math.max(...powers, 0)));
		const x = t => left + 12 + (right - left - 12) * (t - from) / (to - from), y = p => low - (low - top) * (p - lower) / (upper - lower);
		const out = [];
		for (let p = lower; p <= upper; p++) {
			const text = p >= 6 ? `${10 ** (p - 6)} s` : p >= 3 ? `${10 ** (p - 3)} ms` : `${10 ** p} µs`;
			out.push(el('g', { class: 'grid' }, el('line', { x1: left + 12, x2: right, y1: y(p), y2: y(p) }), el('text', { x: left + 7, y: y(p) + 3.5, 'text-anchor': 'end' }, text)));
		}
		out.push(...timeAxis(from, to, x, draw.height - 3, Math.max(60, width / 10)), ...lostLines(lost, from, x, draw.height - 2, true));
		for (const d of list) out.push(el('circle', { cx: x(d.at).toFixed(1), cy: y(Math.log10(Math.max(d.us, 1))).toFixed(1), r: 4, class: `dot c${d.colour}` }));
		return out;
	};
	draw.height = 148;
	return draw;
}
