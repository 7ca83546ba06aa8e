package sites

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/text/usertext"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

const (
	messageFilesHelp = "Sites without a link exchange a request (ask) and its response (answer) as files. Both are signed, and hold no secret.\n" +
		"A response is valid only for the pending request: a site that restarted meanwhile must ask again.\n" +
		"A domain that is new to the site that asks takes two rounds; `learn` says so. The file - is standard input."
	messageFilesExample = "  east$ forgeyard domains ask west > question\n" +
		"  west$ forgeyard domains answer question > answer\n" +
		"  east$ forgeyard domains learn answer"
)

func newQuestionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "ask <site>",
		Short:   "Print a sync request for another site",
		Long:    messageFilesHelp,
		Example: messageFilesExample,
		Args:    requireArguments("the name of the other site"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withSiteClient(a, func(c client) error {
				message, err := c.WriteQuestion(cmd.Context(), &pb.WriteQuestionRequest{Site: usertext.Word(args[0])})
				if err != nil {
					return err
				}
				return printMessage(a, message, "forgeyard domains answer FILE > answer")
			})
		},
	}
}

func newAnswerCommand(a *cli.App) *cobra.Command {
	return newMessageFileCommand(a, "answer <file>", "Print the response to another site's sync request", func(cmd *cobra.Command, c client, r *pb.ReadLetterRequest) error {
		message, err := c.AnswerQuestion(cmd.Context(), r)
		if err != nil {
			return err
		}
		return printMessage(a, message, "forgeyard domains learn FILE")
	})
}

func newLearnCommand(a *cli.App) *cobra.Command {
	return newMessageFileCommand(a, "learn <file>", "Apply the response of another site", func(cmd *cobra.Command, c client, r *pb.ReadLetterRequest) error {
		got, err := c.LearnAnswer(cmd.Context(), r)
		if err != nil {
			return err
		}
		return a.Print(got, func(g *show.Grid) { writeLearnResult(g, got) })
	})
}

// newMessageFileCommand returns a command whose argument is a file with a message of another site.
func newMessageFileCommand(a *cli.App, use, short string, send func(*cobra.Command, client, *pb.ReadLetterRequest) error) *cobra.Command {
	return &cobra.Command{
		Use:     use,
		Short:   short,
		Long:    messageFilesHelp,
		Example: messageFilesExample,
		Args:    requireArguments("the file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := readMessageFile(a, args[0])
			if err != nil {
				return err
			}
			return withSiteClient(a, func(c client) error { return send(cmd, c, &pb.ReadLetterRequest{Letter: text}) })
		},
	}
}

func readMessageFile(a *cli.App, path string) (string, error) {
	name, from := "standard input", a.In
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return "", err
		}
		defer file.Close()
		name, from = path, file
	}
	const largest = 2*wire.MaxSiteMessage + 2 // in UTF-16, with its mark
	raw, err := io.ReadAll(io.LimitReader(from, largest))
	if err != nil {
		return "", fmt.Errorf("read %s: %w", name, err)
	}
	text, err := textfile.Text(raw)
	switch {
	case len(raw) == largest || len(text) > wire.MaxSiteMessage:
		return "", fmt.Errorf("%s: is too large for a message of a site, which has at most %d bytes", name, wire.MaxSiteMessage)
	case err != nil:
		return "", fmt.Errorf("%s: %w", name, err)
	case strings.TrimSpace(string(text)) == "":
		return "", fmt.Errorf("%s: is empty; must be what `forgeyard domains ask` or `answer` has printed at the other site", name)
	}
	return string(text), nil
}

// printMessage prints only the message, and says on standard error what to type at the other site.
func printMessage(a *cli.App, message *pb.SiteLetter, next string) error {
	defer a.Say("carry this to %s as a file, and type there: %s", message.GetTo(), next)
	if a.Output != cli.TableFormat {
		return a.Print(message, nil)
	}
	_, err := fmt.Fprintln(a.Out, safetext.Lines(strings.TrimSpace(message.GetLetter())))
	return err
}

func writeLearnResult(g *show.Grid, got *pb.LearnAnswerResponse) {
	g.Line("The answer of %s was read. `forgeyard domains` shows who owns what.", got.GetFrom())
	for _, pattern := range got.GetCounted() {
		g.Row(pattern, "answered")
	}
	for _, pattern := range got.GetIgnored() {
		g.Row(pattern, "ignored: its question is not open any more")
	}
	for _, w := range got.GetWaits() {
		g.Row(w.GetPattern(), "not answered: "+w.GetText())
	}
	if got.GetAskAgain() {
		g.Line("A question is still open, so the files have to travel once more: forgeyard domains ask %s", got.GetFrom())
	}
}
