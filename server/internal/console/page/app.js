// The frame of the page: which screen is open, when it asks again, and the keyboard.
import { ask, NoSession, Unanswered } from './ask.js';
import { drawAll } from './chart.js';
import { clock, el, mark, show as shown } from './dom.js';
import { group } from './group.js';
import * as keys from './keys.js';
import { slow } from './slow.js';

const every = 5000, retries = [5000, 10000, 20000, 30000];
const screens = { group, keys: keys.keys, slow };
const $ = id => document.getElementById(id);
const main = $('screen');
const state = { paused: false, turn: 0, timer: 0, failed: 0, last: null, search: false, pressed: null };

// place reads the address: #keys&key=...&at=...
const place = () => new URLSearchParams(location.hash.slice(1));
const nameOf = p => p.has('slow') ? 'slow' : p.has('keys') || p.has('key') || p.has('key64') ? 'keys' : 'group';

async function show(again = false) {
	const turn = ++state.turn, p = place(), name = nameOf(p);
	clearTimeout(state.timer);
	for (const tab of Object.keys(screens)) tab === name ? $(`tab-${tab}`).setAttribute('aria-current', 'page') : $(`tab-${tab}`).removeAttribute('aria-current');
	main.setAttribute('aria-busy', 'true');
	try {
		const view = await screens[name](p, again);
		await state.pressed;
		if (turn !== state.turn) return;
		if (!again || !selected()) put(name, view);
		answered(view);
	} catch (error) {
		await state.pressed;
		if (turn !== state.turn) return;
		main.removeAttribute('aria-busy');
		if (error instanceof NoSession) return login(); // which nothing may take away while the password is typed
		fail(error);
	}
	main.removeAttribute('aria-busy');
	if (!state.paused && !document.hidden && (name !== 'keys' || state.failed)) {
		state.timer = setTimeout(() => show(true), state.failed ? retries[Math.min(state.failed, retries.length) - 1] : every);
	}
}

const releases = ['pointerup', 'pointercancel', 'blur'];

// hold keeps the screen as it is until a press has become a click. Drawn anew in between, the link under the pointer would be another
// element, and the browser makes no click of a press on one element and a release on another.
function hold() {
	state.pressed = new Promise(done => {
		const release = event => {
			if (event.type === 'blur' && event.target !== window) return; // the press itself takes the focus from another element
			for (const name of releases) removeEventListener(name, release, true);
			setTimeout(done, 50); // on a touch screen the click comes a moment later
		};
		for (const name of releases) addEventListener(name, release, true);
	});
}

// selected tells whether the user is about to copy text, which new figures would take away.
const selected = () => !getSelection().isCollapsed && main.contains(getSelection().anchorNode);

function put(name, view) {
	const focus = main.contains(document.activeElement) && document.activeElement.id;
	main.className = name;
	main.replaceChildren(...view.parts.flat().filter(Boolean));
	drawAll(main);
	if (state.search) keys.find();
	else if (focus) $(focus)?.focus({ preventScroll: true });
	state.search = false;
}

function answered({ answer, state: found }) {
	state.failed = 0;
	state.last = answer;
	$('trouble').replaceChildren();
	$('through').textContent = `read-only, through ${answer.node}`;
	$('asof').textContent = `as of ${clock(answer.at, answer.at)} UTC`;
	$('who').textContent = `${shown(answer.user)}: change user`;
	$('who').hidden = false;
	if (found) {
		$('mark').replaceChildren(...(found === 'ok' ? [] : [mark(found)].filter(Boolean)));
		document.title = `${found === 'warn' || found === 'bad' ? '▲ ' : ''}Redoubt ${answer.node}`;
	}
}

function fail(error) {
	if (!(error instanceof Unanswered)) {
		$('trouble').replaceChildren(el('p', { class: 'verdict bad' }, mark('bad'), ` ${error.message}`));
		return;
	}
	const wait = retries[Math.min(state.failed++, retries.length - 1)] / 1000;
	const since = state.last ? `${state.last.node} has not answered since ${clock(state.last.at)}.` : 'The node does not answer.';
	$('trouble').replaceChildren(el('p', { class: 'verdict warn' }, mark('warn'), el('b', {}, ` ${since}`),
		`${state.last ? ' What you see is from then.' : ''} ${state.paused ? '' : `Trying again every ${wait} s.`}`));
}

function login() {
	state.turn++;
	clearTimeout(state.timer);
	keys.forget();
	main.removeAttribute('aria-busy');
	$('trouble').replaceChildren();
	$('who').hidden = true;
	const user = el('input', { id: 'user', autocomplete: 'username', placeholder: 'default', autocapitalize: 'none', spellcheck: 'false' });
	const field = el('input', { type: 'password', id: 'password', autocomplete: 'current-password' });
	const said = el('p', { class: 'bad', role: 'alert' });
	const enter = async event => {
		event.preventDefault();
		try {
			await ask('login', { user: user.value, password: field.value });
			show();
		} catch (error) {
			said.textContent = error instanceof Unanswered ? 'The node does not answer.' : error.message;
			field.select();
		}
	};
	const local = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname);
	main.className = 'login';
	main.replaceChildren(el('form', { submit: enter }, el('label', { for: 'user' }, 'User'), user,
		el('label', { for: 'password' }, 'Password (', el('code', {}, 'requirepass'), ' for the default user)'), field, el('button', {}, 'Open, read-only'), said,
		location.protocol === 'http:' && !local && el('p', { class: 'verdict warn' }, mark('warn'), ' This page came over plain HTTP: the password can be read on the way. Use a tunnel, such as ',
			el('code', {}, `ssh -L ${location.port}:localhost:${location.port} ${location.hostname}`), '.')));
	field.focus();
}

function pause(on = !state.paused) {
	state.paused = on;
	$('pause').textContent = on ? 'Go on' : 'Pause';
	$('pause').setAttribute('aria-pressed', on);
	clearTimeout(state.timer);
	if (!on) show(true);
}

const used = () => { try { return localStorage.getItem('shortcuts') !== 'off'; } catch { return true; } };

function search() {
	if (main.classList.contains('keys')) return keys.find();
	state.search = true;
	location.hash = '#keys';
}

function press(event) {
	const field = event.target.closest?.('input, select, textarea, dialog');
	if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented) return;
	if (field) {
		if (event.key === 'Escape' && !field.matches('dialog')) field.blur();
		return;
	}
	if (event.key === '?') return $('help').showModal();
	if (!used()) return;
	const go = { 1: '#group', 2: '#keys', 3: '#slow' }[event.key];
	if (go) location.hash = go;
	else if (event.key === '/') search();
	else if (event.key === 'Escape') location.hash = keys.up(place()) ?? location.hash;
	else if (event.key === ' ' && !event.target.closest('a, button')) pause();
	else if (!keys.press(event.key)) return;
	event.preventDefault();
}

addEventListener('hashchange', () => show());
addEventListener('keydown', press);
addEventListener('pointerdown', hold, true);
addEventListener('resize', () => drawAll(main));
document.addEventListener('visibilitychange', () => {
	clearTimeout(state.timer);
	if (!document.hidden && !state.paused && main.className !== 'login' && (state.failed || nameOf(place()) !== 'keys')) show(true);
});
$('who').addEventListener('click', () => ask('logout', {}).then(login, fail));
$('pause').addEventListener('click', () => pause());
$('shortcuts').checked = used();
$('shortcuts').addEventListener('change', event => { try { localStorage.setItem('shortcuts', event.target.checked ? 'on' : 'off'); } catch { /* it holds until the page is closed */ } });
show();
