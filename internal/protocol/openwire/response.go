package openwire

// Response confirms the command whose CommandID is CorrelationID.
type Response struct {
	Header
	CorrelationID int32
}

// Type returns TypeResponse.
func (*Response) Type() Type { return TypeResponse }

func (p *Response) fields(c *coder) {
	c.int(&p.CorrelationID)
}

// ExceptionResponse refuses a command.
type ExceptionResponse struct {
	Header
	CorrelationID int32
	Exception     *Exception
}

// Type returns TypeExceptionResponse.
func (*ExceptionResponse) Type() Type { return TypeExceptionResponse }

func (p *ExceptionResponse) fields(c *coder) {
	c.int(&p.CorrelationID)
	c.exception(&p.Exception)
}

// IntegerResponse answers TxPrepare with an XA vote.
type IntegerResponse struct {
	Header
	CorrelationID int32
	Result        int32
}

// Type returns TypeIntegerResponse.
func (*IntegerResponse) Type() Type { return TypeIntegerResponse }

func (p *IntegerResponse) fields(c *coder) {
	c.int(&p.CorrelationID)
	c.int(&p.Result)
}

// DataArrayResponse answers TxRecover.
type DataArrayResponse struct {
	Header
	CorrelationID int32
	Transactions  []TransactionID
}

// Type returns TypeDataArrayResponse.
func (*DataArrayResponse) Type() Type { return TypeDataArrayResponse }

func (p *DataArrayResponse) fields(c *coder) {
	c.int(&p.CorrelationID)
	if c.present(true) { // the Java client fails on a null array
		listItems(c, &p.Transactions, (*TransactionID).code)
	}
}
