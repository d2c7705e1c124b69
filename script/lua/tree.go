package lua

// This is the syntax tree. The parser has already resolved the names of locals, and knows which of
// them are captured. So the compiler can treat each function separately.

// localVariable is a local variable.
type localVariable struct {
	name     string
	captured bool // a function inside uses it, so it is kept in a cell
	register int  // set by the compiler
}

// expression is a node that has a value.
type expression interface{}

type (
	constant struct{ value Value }
	localRef struct{ local *localVariable }
	upvalue  struct {
		index int
		name  string
	}
	global struct {
		name *stringObject
		line int
	}
	index struct {
		object, key expression
		line        int
	}
	call struct {
		function expression
		method   *stringObject // of object:method(), where function is the object
		args     []expression
		line     int
	}
	dots struct{} // ...
	// single is an expression in parentheses, which has exactly one value.
	single struct{ of expression }
	unary  struct {
		op   token
		of   expression
		line int
	}
	binary struct {
		op          token
		left, right expression
		line        int
	}
	// concatChain is a .. b .. c, which is concatenated in one step.
	concatChain struct {
		parts []expression
		line  int
	}
	table struct {
		items []item
		line  int
	}
	item struct{ key, value expression } // without a key, the item is the next element
	// body is a function.
	body struct {
		name     string
		line     int
		params   []*localVariable
		variadic bool
		dots     bool           // the function uses ...
		arg      *localVariable // the table arg, which exists only in functions that do not use ...
		upvalues []capturedVariable
		block    *block
		endLine  int
		compiled *functionProto // set by the compiler, which may visit an expression twice
	}
)

// capturedVariable says where a new function finds a captured variable.
type capturedVariable struct {
	name              string
	outerLocal        *localVariable // a local of the function around it, or, if nil,
	outerUpvalueIndex int            // the number of an upvalue of that function
}

// statement is a node without a value.
type statement interface{}

type (
	block       struct{ statements []statement }
	declaration struct {
		locals []*localVariable
		values []expression
		line   int
	}
	functionDeclaration struct { // local function
		local *localVariable
		body  *body
	}
	assignment struct {
		targets []expression
		values  []expression
		line    int
	}
	callStatement struct{ call *call }
	doStatement   struct{ block *block }
	ifStatement   struct {
		conditions []expression
		blocks     []*block // one more than conditions, if there is an else
	}
	whileLoop struct {
		condition expression
		block     *block
	}
	repeatLoop struct {
		block *block
		until expression // may use the locals of the block
	}
	numericLoop struct {
		local             *localVariable
		start, stop, step expression // step may be nil
		block             *block
		line              int
	}
	genericLoop struct {
		locals []*localVariable
		values []expression
		block  *block
		line   int
	}
	breakStatement  struct{}
	returnStatement struct {
		values []expression
		line   int
	}
)
