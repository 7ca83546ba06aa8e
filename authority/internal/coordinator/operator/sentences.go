package operator

// Brief is the advice for a reader who also sees the reason, the queue and the last holders of the scope.
type Brief struct {
	Advice  []string // if there is a command, the last sentence leads to it
	Command string   // ends the lease or reopens the scope; empty if the advice proposes neither
}

// sentence is one piece of advice.
type sentence struct {
	text     string
	command  string // follows the text, and ends the lease or reopens the scope
	isRepeat bool   // of the reason, the queue or the last holders
}

// advice is a list of sentences. A Brief ends with the first one that has a command. So that sentence
// has to name the consequences of its command itself: a later one would be read before it.
type advice []sentence

func plainAdvice(texts ...string) advice {
	var out advice
	for _, text := range texts {
		out = append(out, sentence{text: text})
	}
	return out
}

// repeatedAdvice returns sentences that a Brief leaves out.
func repeatedAdvice(texts ...string) advice {
	out := plainAdvice(texts...)
	for i := range out {
		out[i].isRepeat = true
	}
	return out
}

// appendPlain returns a with plain sentences at its end.
func (a advice) appendPlain(texts ...string) advice { return append(a, plainAdvice(texts...)...) }

// listSentences returns all of a, with the command in its sentence.
func (a advice) listSentences() []string {
	var out []string
	for _, s := range a {
		if s.command == "" {
			out = append(out, s.text)
		} else {
			out = append(out, s.text+" "+s.command)
		}
	}
	return out
}

func (a advice) buildBrief() Brief {
	var brief Brief
	var last []string
	for _, s := range a {
		switch {
		case s.command != "" && brief.Command != "":
			brief.Advice = append(brief.Advice, s.text+" "+s.command)
		case s.command != "":
			last, brief.Command = []string{s.text}, s.command
		case !s.isRepeat:
			brief.Advice = append(brief.Advice, s.text)
		}
	}
	brief.Advice = append(brief.Advice, last...)
	return brief
}
