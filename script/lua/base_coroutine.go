package lua

func (c *Call) coroutine() *coroutine {
	v := c.Arg(1)
	if v.Kind() != KindThread {
		c.ArgError(1, "coroutine expected")
	}
	return v.thread()
}

func (c *Call) newCoroutine() *coroutine {
	f := c.Arg(1)
	if !f.isClosure() || f.fn().proto == nil {
		c.ArgError(1, "Lua function expected")
	}
	return c.newThread(f)
}

func coCreate(c *Call) { c.Return(c.newCoroutine().value()) }

func coResume(c *Call) {
	values, err := c.enterThread(c.coroutine(), c.args[1:])
	if err != nil {
		c.Return(False, err.Value)
		return
	}
	c.resultBuf = append(append(c.resultBuf[:0], True), values...)
	c.returnOut()
}

// enterThread resumes a thread, or returns an error if it cannot be resumed.
func (c *Call) enterThread(t *coroutine, args []Value) ([]Value, *Error) {
	c.Charge(stepsResume)
	if t.status != suspended {
		return nil, &Error{Value: c.NewString("cannot resume " + t.status.String() + " coroutine")}
	}
	if c.nativeCallDepth >= levelsMax {
		return nil, &Error{Value: c.NewString("C stack overflow")}
	}
	return c.resume(t, args)
}

func coWrap(c *Call) {
	t := c.newCoroutine()
	c.Return(c.NewFunction(func(c *Call) {
		values, err := c.enterThread(t, c.args)
		if err == nil {
			c.Return(values...)
			return
		}
		v := err.Value
		if text, ok := c.ToText(v); ok {
			v = c.NewString(c.prev.location() + text)
		}
		c.Throw(v)
	}, t.value()))
}

func coYield(c *Call) {
	t := c.runningThread
	if t.resumer == nil || c.nativeCallDepth > t.nativeDepthAtResume {
		c.fail("attempt to yield across metamethod/C-call boundary")
	}
	c.Return(c.suspend(c.args)...)
}

func coStatus(c *Call) { c.Return(c.NewString(c.coroutine().status.String())) }

func coRunning(c *Call) {
	if c.runningThread.resumer != nil {
		c.Return(c.runningThread.value())
		return
	}
	c.Return(Nil)
}
