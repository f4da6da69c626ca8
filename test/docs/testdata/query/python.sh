# The blocks of Python form one program, as the cells of a notebook do.
guide() {
	follow 2
	take >guide.py
	take >want
	take >>guide.py
	take >>want
	expect python -W error::UserWarning guide.py <want
}

notebook() {
	take >cells.py
	take >want
	expect python -W error::UserWarning cells.py <want
}
