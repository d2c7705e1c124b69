// A redraw replaces the fields of a screen. What the user has typed, but not submitted, is put into the new ones.

// saveTyping returns a function that restores the text and the caret of root's fields. Unless all is set, only the focused field counts.
export function saveTyping(root, all) {
	const saved = [...root.querySelectorAll('input[id]')].filter(field => all || field === document.activeElement)
		.map(({ id, value, defaultValue, selectionStart, selectionEnd }) => ({ id, value, isEdited: value !== defaultValue, selectionStart, selectionEnd }));
	return () => {
		for (const { id, value, isEdited, selectionStart, selectionEnd } of saved) {
			const field = document.getElementById(id);
			if (field && isEdited) field.value = value;
			if (field?.value === value && selectionStart !== null) field.setSelectionRange(selectionStart, selectionEnd);
		}
	};
}
