package query

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type sample struct {
	Name       *string
	Raw        bool `query:"raw"`
	Count      int
	Data       []byte
	Keys       []string
	Attributes map[string]string
}

const sampleForm = "Name=&raw=true&Count=2&Data=AQ%3D%3D&Keys.member.10=b&Keys.member.9=a&Attributes.entry.1.key=k&Attributes.entry.1.value=%3C"

// Package sqshttp tests the variant of SQS.
func TestSNS(t *testing.T) {
	f, err := Parse([]byte(sampleForm))
	require.NoError(t, err)
	var got sample
	require.NoError(t, SNS.Decode(f, &got))
	require.Equal(t, sample{new(""), true, 2, []byte{1}, []string{"a", "b"}, map[string]string{"k": "<"}}, got)
	var b strings.Builder
	SNS.WriteReply(&b, "Get", "id", got)
	require.Contains(t, b.String(), "<GetResult><Name></Name><raw>true</raw><Count>2</Count><Data>AQ==</Data><Keys><member>a</member><member>b</member></Keys>"+
		"<Attributes><entry><key>k</key><value>&lt;</value></entry></Attributes></GetResult>")
}

// Every input that can be decoded can be written as valid XML.
func FuzzForm(f *testing.F) {
	f.Add([]byte(sampleForm))
	f.Add([]byte("Key.1=%00&Attribute.1.Name=%ff&..=&"))
	f.Fuzz(func(t *testing.T, text []byte) {
		form, err := Parse(text)
		for _, p := range []Protocol{SQS, SNS} {
			var in sample
			if err == nil && p.Decode(form, &in) == nil {
				var b bytes.Buffer
				p.WriteReply(&b, "Get", "id", in)
				require.NoError(t, xml.Unmarshal(b.Bytes(), new(struct{})))
			}
		}
	})
}

// CountJSON counts as many values as package json reads.
func FuzzCountJSON(f *testing.F) {
	for _, text := range []string{`{"a":[1, {}, [ ]],"b\",":{"c":"[,\\"}}`, `0`, `{"\`, `{"`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if CountJSON([]byte(text)); !json.Valid([]byte(text)) || len(text) > MaxValues {
			return
		}
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		var count func() int
		count = func() int {
			n := 1
			token, _ := d.Token()
			if open, ok := token.(json.Delim); ok {
				for d.More() {
					if open == '{' {
						d.Token()
					}
					n += count()
				}
				d.Token()
			}
			return n
		}
		full := "[" + text + strings.Repeat(",0", MaxValues-count())
		require.NoError(t, CountJSON([]byte(full+"]")))
		require.Error(t, CountJSON([]byte(full+",0]")))
	})
}
