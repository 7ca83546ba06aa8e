package dashboard_test

import (
	"encoding/csv"
	"encoding/xml"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// noUpdateCheck is the registrymodifications.xcu of a profile.
const noUpdateCheck = `<?xml version="1.0" encoding="UTF-8"?>
<oor:items xmlns:oor="http://openoffice.org/2001/registry">
<item oor:path="/org.openoffice.Office.Jobs/Jobs/org.openoffice.Office.Jobs:Job['UpdateCheck']/Arguments">
<prop oor:name="AutoCheckEnabled" oor:op="fuse"><value>false</value></prop></item>
</oor:items>`

// sheet is what LibreOffice has made of a file, in the format Flat ODS.
type sheet struct {
	Rows []struct {
		Cells []sheetCell `xml:"table-cell"`
	} `xml:"body>spreadsheet>table>table-row"`
}

type sheetCell struct {
	Formula  string `xml:"formula,attr"`
	Repeated int    `xml:"number-columns-repeated,attr"`
	Text     string `xml:"p"`
}

// importCSV lets LibreOffice import the files of a folder, with formulas, and returns the rows of each.
func importCSV(t *testing.T, profile, dir string, separator rune) map[string][][]sheetCell {
	files, err := filepath.Glob(filepath.Join(dir, "*.csv"))
	require.NoError(t, err)
	out := t.TempDir()
	filter := fmt.Sprintf("--infilter=Text - txt - csv (StarCalc):%d,34,76,1,,1033,false,true,,,,,true", separator)
	args := []string{"-env:UserInstallation=file://" + profile, "--headless", filter, "--convert-to", "fods", "--outdir", out}
	output, err := exec.CommandContext(t.Context(), "localc", append(args, files...)...).CombinedOutput()
	require.NoError(t, err, "%s", output)

	rowsOf := map[string][][]sheetCell{}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".csv")
		text, err := os.ReadFile(filepath.Join(out, name+".fods"))
		require.NoError(t, err, "%s", output)
		var s sheet
		require.NoError(t, xml.Unmarshal(text, &s))
		for _, row := range s.Rows {
			var cells []sheetCell
			for _, c := range row.Cells {
				cells = append(cells, slices.Repeat([]sheetCell{c}, max(c.Repeated, 1))...)
			}
			rowsOf[name] = append(rowsOf[name], cells)
		}
	}
	return rowsOf
}

func TestExport_IsTextInLibreOffice(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("localc"); err != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), "LibreOffice is missing: run deploy/deps install office")
		t.Skip("needs LibreOffice: run deploy/deps install office")
	}
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", steadySession())
	texts := []string{"Doe; Jane", "a;=2+3;b", "a,=2+3,b", "=2+3", "+2+3", "-2+3", "@SUM(2)", `";=2+3;"`, `a",=2+3,"`, `"`}
	for i, text := range texts {
		s.mustRunJob(node, "--scope", prod, "--holder", "run:"+text, "--by", text)
		s.startJob(node, "run:"+text, fmt.Sprint("acme/custom:held-", i), "--by", text)
	}
	v := s.signInAs("oncall-1")
	v.waitForText("/leases", fmt.Sprint(len(texts), " leases are held"))
	v.waitForText("/leases?state=ended", fmt.Sprint(len(texts), " leases have ended"))

	dir, profile := t.TempDir(), t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(profile, "user"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(profile, "user", "registrymodifications.xcu"), []byte(noUpdateCheck), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "control.csv"), []byte("=2+3\n"), 0o600))
	recordsOf := map[string][][]string{}
	for name, path := range map[string]string{
		"held": "/leases?", "ended": "/leases?state=ended&", "scopes": "/scopes?", "trends": "/trends?", "labels": "/device-trends?",
	} {
		text := v.open(path + "as=csv").HTML
		require.NoError(t, os.WriteFile(filepath.Join(dir, name+".csv"), []byte(text), 0o600))
		records, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(text, "\uFEFF"))).ReadAll()
		require.NoError(t, err, name)
		recordsOf[name] = records
	}

	for name, separator := range map[string]rune{"comma": ',', "semicolon": ';', "tab": '\t'} {
		t.Run(name, func(t *testing.T) {
			rowsOf := importCSV(t, profile, dir, separator)
			require.NotEmpty(t, rowsOf["control"][0][0].Formula, "the import computes formulas")
			for export, records := range recordsOf {
				require.Len(t, rowsOf[export], len(records), export)
				for i, record := range records {
					if separator != ',' {
						record = nil
					}
					requireRow(t, records[0], record, rowsOf[export][i])
				}
			}
		})
	}
}

// requireRow checks that each text of a record is in its own cell. Without a record, the whole line must be one cell.
func requireRow(t *testing.T, columns, record []string, cells []sheetCell) {
	t.Helper()
	require.Len(t, cells, max(len(record), 1))
	for _, c := range cells {
		require.Empty(t, c.Formula, c.Text)
	}
	for i, want := range record {
		if slices.Contains([]string{"scope", "holder", "holders", "by", "epoch_text"}, columns[i]) {
			require.Equal(t, want, cells[i].Text)
		}
	}
}
