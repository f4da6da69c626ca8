package server

import (
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/xdg-go/scram"
)

const mechanism = "SCRAM-SHA-256"

// authenticate runs the exchange of RFC 7677 for c.User, and applies the grants of that user. As in Postgres,
// the name within the exchange is ignored.
func (c *connection) authenticate(users *Users) error {
	a := users.find(c.User)
	verifier, err := scram.SHA256.NewServer(func(string) (scram.StoredCredentials, error) { return a.verifier, nil })
	if err != nil {
		return err
	}
	exchange := verifier.NewConversation()

	var first pgproto3.SASLInitialResponse
	if err := c.ask(&pgproto3.AuthenticationSASL{AuthMechanisms: []string{mechanism}}, &first); err != nil {
		return err
	}
	challenge, err := exchange.Step(string(first.Data))
	if err != nil || first.AuthMechanism != mechanism {
		return refusal(protocolViolation, "the client must log in with %s, without channel binding", mechanism)
	}

	var proof pgproto3.SASLResponse
	if err := c.ask(&pgproto3.AuthenticationSASLContinue{Data: []byte(challenge)}, &proof); err != nil {
		return err
	}
	signature, err := exchange.Step(string(proof.Data))
	if err != nil || !exchange.Valid() {
		return refusal("28P01", "password authentication failed for user %q", c.User)
	}
	c.send(&pgproto3.AuthenticationSASLFinal{Data: []byte(signature)})
	if a.grants != nil {
		c.Restrict(a.grants)
		c.isRestricted = true
	}
	if a.maxStaleness != "" {
		return c.Settings.Set("max_staleness", a.maxStaleness)
	}
	return nil
}

// ask sends a request for authentication, and decodes its response.
func (c *connection) ask(request pgproto3.BackendMessage, response pgproto3.FrontendMessage) error {
	c.send(request)
	c.flush()
	kind, _, err := c.reader.ReadTypedMsg()
	if err == nil && (kind != 'p' || response.Decode(c.reader.Msg) != nil) {
		return refusal(protocolViolation, "expected a SASL response")
	}
	return err
}
